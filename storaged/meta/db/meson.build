storaged_sources += files(
  'meta_copy.c',
  'meta_db.c',
  'meta_dentry.c',
  'meta_digest.c',
  'meta_extent.c',
  'meta_inode.c',
  'meta_lock.c',
  'meta_migrate.c',
  'meta_object.c',
  'meta_restore.c',
  'meta_rewrite.c',
  'meta_schema.c',
)
