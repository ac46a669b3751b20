client_sources += files(
  'file_locks.c',
  'held_locks.c',
  'lock_keeper.c',
  'lock_ranges.c',
  'lost_locks.c',
  'own_locks.c',
)
