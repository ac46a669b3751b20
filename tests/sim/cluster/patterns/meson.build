sim_sources += files(
  'files.c',
  'job.c',
  'large_directory.c',
  'locking.c',
  'patterns.c',
  'trees.c',
)
