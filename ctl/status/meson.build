ctl_sources += files(
  'bottleneck.c',
  'df.c',
  'forecast.c',
  'repair_wait.c',
  'host_tolerance.c',
  'mount_list.c',
  'node_list.c',
  'status.c',
  'status_print.c',
  'status_repair.c',
  'status_warn.c',
  'top.c',
)
