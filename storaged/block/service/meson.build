storaged_sources += files(
  'block_service.c',
  'more_ranges.c',
  'request_job.c',
  'restore_service.c',
)
