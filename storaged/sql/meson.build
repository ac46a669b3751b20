storaged_sources += files(
  'meta_create.c',
  'meta_replace.c',
  'meta_sql.c',
  'page_convert.c',
  'page_file.c',
  'page_format.c',
  'page_scrub.c',
  'page_seal.c',
  'page_shm.c',
  'page_vfs.c',
  'page_watch.c',
  'wal_vfs.c',
)
