transfer_sources += files(
  'diff_command.c',
  'report.c',
  'restore_command.c',
)
