client_sources += files(
  'history_name.c',
  'portable.c',
  'record.c',
  'version_id.c',
)
