gateway_sources += files(
  'bucket_lock.c',
  'lock_fields.c',
  'version_lock.c',
)
