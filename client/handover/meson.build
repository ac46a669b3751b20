client_sources += files(
  'handover.c',
  'journals.c',
  'recovery.c',
  'replay.c',
)
