storaged_sources += files(
  'meta_check.c',
  'meta_check_usage.c',
  'meta_crossings.c',
  'meta_digest.c',
)
