ctl_sources += files(
  'children.c',
  'server.c',
  'server_command.c',
  'server_copies.c',
  'server_disks.c',
  'server_tasks.c',
)
