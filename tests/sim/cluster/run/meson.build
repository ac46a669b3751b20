sim_sources += files(
  'lane.c',
  'main.c',
  'report.c',
  'seed.c',
)
