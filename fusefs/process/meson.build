fusefs_sources += files(
  'auto_unmount.c',
  'daemon.c',
  'guard.c',
  'respawn.c',
  'siblings.c',
  'succession.c',
  'syslog_forwarder.c',
)
