client_sources += files(
  'name_hints.c',
  'path_cache.c',
  'rename_guard.c',
)
