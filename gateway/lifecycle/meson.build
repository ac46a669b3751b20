gateway_sources += files(
  'configuration.c',
  'lifecycle.c',
  'pass.c',
  'rules.c',
  'unpin.c',
)
