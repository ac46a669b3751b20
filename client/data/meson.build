client_sources += files(
  'extent_map.c',
  'fetch.c',
  'io_window.c',
  'log_copy.c',
  'pending.c',
  'read_cache.c',
  'read_view.c',
  'readahead.c',
  'source.c',
  'stripe_log.c',
  'unsynced.c',
  'write_memory.c',
)
