sim_sources += files(
  'scenario.c',
)
