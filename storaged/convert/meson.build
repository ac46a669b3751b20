storaged_sources += files(
  'index_move.c',
  'meta_migrate.c',
  'name_pass.c',
  'page_convert.c',
)
