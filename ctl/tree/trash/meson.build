ctl_sources += files(
  'live_tree.c',
  'trash.c',
  'trash_moment.c',
  'trash_ops.c',
  'trash_plan.c',
  'trash_policy.c',
  'trash_restore.c',
  'trash_set.c',
  'trash_view.c',
  'trash_walk.c',
)
