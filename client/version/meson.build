client_sources += files(
  'entry_walk.c',
  'grants.c',
  'version_copy.c',
  'version_entry.c',
  'version_guard.c',
  'version_key.c',
  'version_seal.c',
  'version_search.c',
  'versions.c',
)
