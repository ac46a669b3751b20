sim_sources += files(
  'fiber.c',
  'heap.c',
  'host_calls.c',
  'image.c',
  'machine.c',
  'posix_lock.c',
  'posix_thread.c',
  'process.c',
  'process_calls.c',
  'sanitizers.c',
  'thread.c',
  'timer.c',
)
