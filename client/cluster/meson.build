client_sources += files(
  'restrictions.c',
  'map_watch.c',
  'mount_keys.c',
  'mount_identity.c',
  'policies.c',
  'statfs.c',
)
