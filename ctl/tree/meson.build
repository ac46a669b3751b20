ctl_sources += files(
  'du.c',
  'mirror.c',
  'quota.c',
  'realm.c',
  'send.c',
  'snapshot.c',
  'snapshot_consent.c',
  'snapshot_edit.c',
  'snapshot_schedule.c',
  'snapshot_show.c',
  'tree_path.c',
  'verify.c',
  'volume.c',
)
subdir('trash')
