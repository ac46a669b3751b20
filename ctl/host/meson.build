ctl_sources += files(
  'host_disks.c',
  'host_service.c',
)
