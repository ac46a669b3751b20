storaged_sources += files(
  'scrub_service.c',
  'db_files.c',
  'db_scrubber.c',
  'deletion_guard.c',
  'inventory.c',
  'inventory_progress.c',
  'object_query.c',
  'scrubber.c',
)
