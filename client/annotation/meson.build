client_sources += files(
  'portable.c',
  'record.c',
)
