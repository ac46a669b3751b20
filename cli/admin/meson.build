cli_sources += files(
  'client_change.c',
  'cluster_time.c',
  'map_change.c',
  'mount_list.c',
  'newest_map.c',
  'snapshot_consent.c',
  'snapshot_options.c',
  'trash_shards.c',
  'trash_view.c',
  'tree_path.c',
  'volume.c',
)
