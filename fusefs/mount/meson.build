fusefs_sources += files(
  'mount.c',
  'mount_attach.c',
  'mount_channel.c',
  'mount_connect.c',
  'mount_device.c',
  'mount_journal.c',
  'mount_monitor.c',
  'mount_share.c',
  'mount_signals.c',
  'mount_subtree.c',
  'mount_survey.c',
  'mount_sync.c',
)
