client_sources += files(
  'confines.c',
  'map_watch.c',
  'mount_keys.c',
  'own_identity.c',
  'policies.c',
  'statfs.c',
)
