client_sources += files(
  'file_locks.c',
  'held_locks.c',
  'lock_waits.c',
  'lock_ranges.c',
  'lock_scope.c',
  'lost_locks.c',
  'leased_locks.c',
)
