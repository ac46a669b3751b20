client_sources += files(
  'record.c',
)
