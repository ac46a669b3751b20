ctl_sources += files(
  'notice.c',
  'notice_sender.c',
  'notify.c',
  'notify_command.c',
  'notify_shell.c',
)
