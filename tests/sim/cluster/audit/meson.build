sim_sources += files(
  'census.c',
  'churn.c',
  'claim.c',
  'copies.c',
  'database.c',
  'recovery.c',
  'steady.c',
  'tolerance.c',
  'verdict.c',
)
