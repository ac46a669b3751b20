storaged_sources += files(
  'backup.c',
  'backup_list.c',
  'backup_point.c',
  'restore.c',
)
