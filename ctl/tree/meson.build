ctl_sources += files(
  'du.c',
  'mirror.c',
  'policy_batch.c',
  'quota.c',
  'send.c',
  'snapshot.c',
  'snapshot_edit.c',
  'snapshot_schedule.c',
  'snapshot_show.c',
  'tier.c',
  'verify.c',
  'volume.c',
)
subdir('trash')
