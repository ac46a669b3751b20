ctl_sources += files(
  'cluster_policy.c',
  'durability_command.c',
  'nines.c',
  'path_policy.c',
)
