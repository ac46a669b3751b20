client_sources += files(
  'feed.c',
  'feed_cursor.c',
  'feed_event.c',
  'feed_later.c',
  'feed_merge.c',
  'feed_open_files.c',
  'feed_paths.c',
  'feed_shard.c',
)
