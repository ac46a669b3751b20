storaged_sources += files(
  'backup.c',
  'backup_manifest.c',
  'backup_point.c',
  'restore.c',
)
