sim_sources += files(
  'files.c',
  'job.c',
  'locking.c',
  'patterns.c',
  'trees.c',
)
