transfer_sources += files(
  'diff.c',
)
