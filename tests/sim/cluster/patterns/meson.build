sim_sources += files(
  'caches.c',
  'copies_out.c',
  'files.c',
  'job.c',
  'large_directory.c',
  'locking.c',
  'patterns.c',
  'staging.c',
  'trees.c',
)
