ctl_sources += files(
  'compare_shards.c',
  'crossings.c',
  'damaged_files.c',
  'find_files.c',
  'fsck.c',
  'fsck_data.c',
  'object_check.c',
  'page_check.c',
  'quick_check.c',
  'scrub_replicas.c',
  'usage_audit.c',
)
