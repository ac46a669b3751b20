fusefs_sources += files(
  'changes.c',
  'idmap.c',
  'option_list.c',
  'options.c',
  'remount.c',
  'sharing.c',
)
