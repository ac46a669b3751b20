sim_sources += files(
  'census.c',
  'churn.c',
  'claim.c',
  'copies.c',
  'database.c',
  'narrow.c',
  'recovery.c',
  'steady.c',
  'tolerance.c',
  'verdict.c',
)
