storaged_sources += files(
  'slot_export.c',
  'slot_rows.c',
  'slot_tables.c',
)
