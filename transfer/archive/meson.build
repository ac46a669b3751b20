transfer_sources += files(
  'archive.c',
  'archive_damage.c',
  'archive_hold.c',
  'archive_prune.c',
  'archive_rebuild.c',
  'archive_retention.c',
  'archive_send.c',
  'archive_source.c',
  'manifest.c',
  'part_job.c',
  'part_reader.c',
  'part_writer.c',
)
