ctl_sources += files(
  'host_setup.c',
  'join.c',
  'maintenance.c',
  'node.c',
  'node_command.c',
)
