client_sources += files(
  'file_locks.c',
  'held_locks.c',
  'leased_locks.c',
  'lock_handover.c',
  'lock_ranges.c',
  'lock_scope.c',
  'lock_waits.c',
  'lost_locks.c',
)
