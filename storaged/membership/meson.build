storaged_sources += files(
  'announce.c',
  'client_change.c',
  'group_step.c',
  'map_edit.c',
  'map_place.c',
  'map_spread.c',
  'node_change.c',
  'node_usage.c',
  'reconciler.c',
  'replica_manager.c',
  'replica_poll.c',
  'verdict_quorum.c',
)
