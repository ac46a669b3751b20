gateway_sources += files(
  'complete.c',
  'create_abort.c',
  'expiry.c',
  'list_parts.c',
  'list_uploads.c',
  'manifest.c',
  'part.c',
  'totals.c',
  'upload.c',
  'upload_name.c',
  'upload_part.c',
)
