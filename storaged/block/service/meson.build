storaged_sources += files(
  'block_service.c',
  'request_job.c',
  'restore_service.c',
)
