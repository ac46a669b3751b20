common_sources += files(
  'thread_pool.c',
  'turns.c',
  'worker.c',
)
