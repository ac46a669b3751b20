image_sources += files(
  'grpc_log.c',
  'limits.c',
  'thread_start.c',
  'transfer.c',
)
