storaged_sources += files(
  'rows/trash_rows.c',
  'trash_expiry.c',
  'trash_read.c',
)
