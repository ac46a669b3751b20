ctl_sources += files(
  'trash.c',
  'trash_moment.c',
  'trash_plan.c',
  'trash_policy.c',
  'trash_restore.c',
  'trash_set.c',
)
