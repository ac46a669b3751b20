storaged_sources += files(
  'background_gets.c',
  'block_list.c',
  'block_service.c',
  'get_request.c',
  'more_ranges.c',
  'read_ahead.c',
  'rebuild_meter.c',
  'request_job.c',
  'restore_service.c',
)
