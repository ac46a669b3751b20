ctl_sources += files(
  'notice.c',
  'notifier.c',
  'notify.c',
  'notify_command.c',
  'notify_shell.c',
)
