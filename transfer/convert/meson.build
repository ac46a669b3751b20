transfer_sources += files(
  'convert_check.c',
  'convert_command.c',
  'convert_discard.c',
  'convert_lock.c',
  'sealed_tree.c',
)
