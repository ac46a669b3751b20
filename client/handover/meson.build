client_sources += files(
  'handover.c',
  'salvage.c',
)
