storaged_sources += files(
  'data_repair.c',
  'data_watch.c',
  'disk_meter.c',
  'disk_monitor.c',
  'mount_record.c',
  'pace_peers.c',
  'pace_rules.c',
  'pace_watch.c',
  'restart.c',
)
