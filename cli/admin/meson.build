cli_sources += files(
  'cluster_time.c',
  'map_change.c',
  'mount_list.c',
  'newest_map.c',
)
