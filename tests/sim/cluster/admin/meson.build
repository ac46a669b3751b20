sim_sources += files(
  'history.c',
  'scenario.c',
)
