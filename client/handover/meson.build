client_sources += files(
  'handover.c',
  'recovery.c',
)
