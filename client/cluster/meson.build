client_sources += files(
  'restrictions.c',
  'map_watch.c',
  'mount_keys.c',
  'mount_identity.c',
  'mount_overlap.c',
  'mount_report.c',
  'mount_source.c',
  'policies.c',
  'statfs.c',
)
