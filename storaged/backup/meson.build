storaged_sources += files(
  'backup.c',
  'backup_hold.c',
  'backup_manifest.c',
  'backup_packs.c',
  'backup_point.c',
  'restore.c',
)
