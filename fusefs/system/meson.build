fusefs_sources += files(
  'bdi.c',
  'fuseblk.c',
  'gate_process.c',
  'manager.c',
  'manager_unit.c',
  'mount_query.c',
  'mountpoint.c',
  'netdev.c',
  'path_walk.c',
  'scope.c',
  'seal.c',
  'subtree.c',
)
