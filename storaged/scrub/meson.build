storaged_sources += files(
  'caretaker.c',
  'db_files.c',
  'db_scrubber.c',
  'deletion_guard.c',
  'inventory.c',
  'judge.c',
  'scrubber.c',
)
