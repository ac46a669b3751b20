sim_sources += files(
  'causes.c',
  'listeners.c',
  'notice.c',
  'replay.c',
)
