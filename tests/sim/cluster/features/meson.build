sim_sources += files(
  'calls.c',
  'copies.c',
  'episode.c',
  'exact.c',
  'features.c',
  'inheritance.c',
  'keeping.c',
  'large.c',
  'locking.c',
  'manifest.c',
  'objects.c',
  'quotas.c',
  'replace.c',
  'shown.c',
)
image_sources += files(
  'image_objects.c',
)
