storaged_sources += files(
  'parents.c',
  'usage_change.c',
  'usage_shares.c',
)
