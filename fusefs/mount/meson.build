fusefs_sources += files(
  'mount.c',
  'mount_attach.c',
  'mount_channel.c',
  'mount_connect.c',
  'mount_monitor.c',
  'mount_signals.c',
)
