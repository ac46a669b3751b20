common_sources += files(
  'io_pool.c',
  'keeper.c',
  'task_pool.c',
  'thread_pool.c',
  'turns.c',
  'work_queue.c',
  'worker.c',
)
