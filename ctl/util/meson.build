ctl_sources += files(
  'json.c',
  'map_change.c',
  'newest_map.c',
  'shard_ask.c',
  'size_text.c',
)
