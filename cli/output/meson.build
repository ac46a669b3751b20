cli_sources += files(
  'json.c',
  'mirror_figures.c',
  'mirror_hold.c',
  'size_text.c',
  'type_text.c',
  'usage_text.c',
)
