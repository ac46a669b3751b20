transfer_sources += files(
  'apply.c',
  'apply_data.c',
  'apply_inodes.c',
  'apply_names.c',
  'apply_reuse.c',
  'inspect.c',
  'lineage.c',
  'op_queue.c',
  'properties.c',
  'properties_apply.c',
  'quota_check.c',
  'succession.c',
)
