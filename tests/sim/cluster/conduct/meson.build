sim_sources += files(
  'calm.c',
  'complaints.c',
  'remains.c',
  'rest.c',
)
image_sources += files('image_counters.c')
