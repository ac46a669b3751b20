sim_sources += files(
  'copies.c',
  'episode.c',
  'features.c',
  'inheritance.c',
  'keeping.c',
  'large.c',
  'manifest.c',
  'objects.c',
  'quotas.c',
  'replace.c',
  'shown.c',
)
image_sources += files(
  'image_objects.c',
)
