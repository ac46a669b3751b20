fusefs_sources += files(
  'fuseblk.c',
  'manager.c',
  'mountpoint.c',
  'netdev.c',
  'scope.c',
)
