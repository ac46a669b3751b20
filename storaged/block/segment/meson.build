storaged_sources += files(
  'disk.c',
  'record.c',
  'segment.c',
)
