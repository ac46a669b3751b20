ctl_sources += files(
  'disk.c',
  'disk_add.c',
  'disk_change.c',
  'disk_machine.c',
  'disk_replace.c',
  'disk_server.c',
)
