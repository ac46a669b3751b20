client_sources += files(
  'inspect_cache.c',
  'lost_creates.c',
  'name_cache.c',
  'name_fetch.c',
  'name_predict.c',
  'name_ranges.c',
  'name_table.c',
  'name_walk.c',
  'removal_series.c',
  'rename_guard.c',
)
