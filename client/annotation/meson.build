client_sources += files(
  'history_name.c',
  'portable.c',
  'record.c',
  'scratch_name.c',
  'version_gate.c',
  'version_id.c',
)
