ctl_sources += files(
  'backup.c',
  'cluster_command.c',
  'create.c',
  'mounts.c',
  'settings.c',
  'shards.c',
)
