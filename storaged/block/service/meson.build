storaged_sources += files(
  'block_service.c',
  'restore_service.c',
)
