common_sources += files(
  'backoff.c',
  'cpu_load.c',
  'job_local.c',
  'parallel.c',
  'process.c',
  'shared_worker.c',
  'spawn.c',
  'spin.c',
  'thread_pool.c',
  'ticket_lock.c',
  'worker.c',
)
