storaged_sources += files(
  'admission.c',
  'block_census.c',
  'census.c',
  'legacy_mounts.c',
  'planner.c',
  'planner_admin.c',
  'planner_clients.c',
  'planner_feature.c',
  'planner_nodes.c',
  'planner_recovery.c',
  'planner_slots.c',
  'planner_weights.c',
)
