common_sources += files(
  'path_print.c',
  'progress.c',
)
