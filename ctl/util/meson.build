ctl_sources += files(
  'backup_figures.c',
  'host_alias.c',
  'node_name.c',
  'node_wait.c',
  'program.c',
)
