storaged_sources += files(
  'background_gets.c',
  'block_service.c',
  'more_ranges.c',
  'request_job.c',
  'restore_service.c',
)
