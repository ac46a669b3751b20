storaged_sources += files(
  'scrub_service.c',
  'block_batch.c',
  'damage_notifier.c',
  'db_files.c',
  'db_scrubber.c',
  'deletion_guard.c',
  'disk_errors.c',
  'inventory.c',
  'inventory_progress.c',
  'object_query.c',
  'scrubber.c',
)
