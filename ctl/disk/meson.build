ctl_sources += files(
  'disk.c',
  'disk_change.c',
  'disk_server.c',
)
