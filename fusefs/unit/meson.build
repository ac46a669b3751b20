fusefs_sources += files(
  'barrier.c',
  'cover.c',
  'cover_server.c',
)
