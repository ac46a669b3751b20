fusefs_sources += files(
  'idmap.c',
  'option_list.c',
  'options.c',
  'remount.c',
)
