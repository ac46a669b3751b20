ctl_sources += files(
  'du.c',
  'local_path.c',
  'quota.c',
  'realm.c',
  'snapshot.c',
  'snapshot_edit.c',
  'snapshot_schedule.c',
  'snapshot_show.c',
  'tree_arguments.c',
  'tree_command.c',
  'tree_path.c',
  'volume.c',
)
