ctl_sources += files(
  'host_container.c',
  'host_control.c',
  'host_copy.c',
  'host_disks.c',
  'host_mounts.c',
  'host_service.c',
)
