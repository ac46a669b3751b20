ctl_sources += files(
  'watch.c',
  'watch_command.c',
  'watch_cursor.c',
  'watch_output.c',
)
