fusefs_sources += files(
  'crash.c',
  'takeover.c',
  'upgrade.c',
  'upgrade_command.c',
)
