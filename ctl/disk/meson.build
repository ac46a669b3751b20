ctl_sources += files(
  'disk.c',
  'disk_change.c',
  'disk_machine.c',
  'disk_units.c',
)
