client_sources += files(
  'version_copy.c',
  'version_key.c',
  'versions.c',
)
