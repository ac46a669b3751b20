storaged_sources += files(
  'meta_copy.c',
  'meta_restore.c',
)
