common_sources += files(
  'thread_pool.c',
  'ticket_lock.c',
  'worker.c',
)
