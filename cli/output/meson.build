cli_sources += files(
  'json.c',
  'mirror_figures.c',
  'type_text.c',
  'usage_text.c',
)
