ctl_sources += files(
  'host_container.c',
  'host_disks.c',
  'host_service.c',
)
