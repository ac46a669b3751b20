sim_sources += files(
  'cluster.c',
  'command.c',
  'history.c',
  'scenario.c',
  'service.c',
)
