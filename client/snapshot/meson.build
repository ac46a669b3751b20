client_sources += files(
  'snapshot_access.c',
  'snapshot_cache.c',
  'snapshot_copy.c',
  'snapshot_dir.c',
  'snapshot_file.c',
  'snapshot_find.c',
  'snapshot_hold.c',
  'snapshot_ids.c',
  'snapshot_node.c',
  'snapshot_narrow.c',
)
