gateway_sources += files(
  'error.c',
  'operation.c',
)
