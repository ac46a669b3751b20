transfer_sources += files(
  'command.c',
  'read_hold.c',
)
