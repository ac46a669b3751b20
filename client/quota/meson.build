client_sources += files(
  'allowances.c',
  'quotas.c',
)
