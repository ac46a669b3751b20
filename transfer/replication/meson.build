transfer_sources += files(
  'receive_command.c',
  'send_command.c',
)
