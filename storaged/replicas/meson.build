storaged_sources += files(
  'leader_balance.c',
  'metadata.c',
  'metadata_bootstrap.c',
  'metadata_metrics.c',
  'metadata_replicas.c',
  'old_nodes.c',
  'recover.c',
)
