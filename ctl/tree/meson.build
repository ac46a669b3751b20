ctl_sources += files(
  'local_path.c',
  'tree_arguments.c',
  'tree_command.c',
  'tree_path.c',
)
