storaged_sources += files(
  'usage_sql.c',
  'usage_tally.c',
)
