sim_sources += files(
  'copies_out.c',
  'files.c',
  'job.c',
  'large_directory.c',
  'locking.c',
  'patterns.c',
  'trees.c',
)
