ctl_sources += files(
  'cluster_time.c',
  'consent.c',
  'json.c',
  'map_change.c',
  'newest_map.c',
  'node_name.c',
  'node_set.c',
  'node_wait.c',
  'shard_call.c',
  'shard_session.c',
  'size_text.c',
  'usage_text.c',
)
