ctl_sources += files(
  'backup.c',
  'cluster_command.c',
  'confirm_time.c',
  'create.c',
  'mounts.c',
  'settings.c',
  'shards.c',
)
