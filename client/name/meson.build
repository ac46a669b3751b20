client_sources += files(
  'name_cache.c',
  'name_fetch.c',
  'name_table.c',
  'name_walk.c',
  'rename_guard.c',
)
