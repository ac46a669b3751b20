transfer_sources += files(
  'cluster_target.c',
  'extract.c',
  'local_target.c',
  'merged_tree.c',
)
