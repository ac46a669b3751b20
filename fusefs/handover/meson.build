fusefs_sources += files(
  'crash.c',
  'replay.c',
  'takeover.c',
  'upgrade.c',
  'upgrade_command.c',
  'upgrade_fstab.c',
)
