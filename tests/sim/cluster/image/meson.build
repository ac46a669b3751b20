image_sources += files(
  'express.c',
  'grpc_log.c',
  'limits.c',
  'thread_start.c',
  'transfer.c',
)
