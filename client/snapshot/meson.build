client_sources += files(
  'snapshot_cache.c',
  'snapshot_dir.c',
  'snapshot_file.c',
  'snapshot_find.c',
  'snapshot_node.c',
)
