storaged_sources += files(
  'catalog_table.c',
)
