ctl_sources += files(
  'local_path.c',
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
