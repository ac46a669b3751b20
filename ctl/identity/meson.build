ctl_sources += files(
  'client.c',
  'client_command.c',
  'identities.c',
  's3_command.c',
  's3_key.c',
  's3_user.c',
)
