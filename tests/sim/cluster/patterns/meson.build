sim_sources += files(
  'files.c',
  'job.c',
  'patterns.c',
  'trees.c',
)
