storaged_sources += files(
  'data_repair.c',
  'data_watch.c',
  'disk_monitor.c',
  'mount_record.c',
  'restart.c',
)
