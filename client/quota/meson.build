client_sources += files(
  'allowances.c',
  'quota_inherited.c',
  'quota_links.c',
  'quota_nameless.c',
  'quotas.c',
)
