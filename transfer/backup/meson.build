transfer_sources += files(
  'archive_command.c',
  'backup_access.c',
  'backup_command.c',
  'backup_identity.c',
  'backup_record.c',
  'backup_snapshot.c',
  'extract_command.c',
  'verify_command.c',
  'verify_record.c',
)
