storaged_sources += files(
  'lease_queue.c',
  'lease_quota.c',
  'lease_rules.c',
  'lease_waits.c',
  'mapped_uses.c',
  'recall_waits.c',
  'running_programs.c',
  'session_limits.c',
  'session_loader.c',
  'sessions.c',
  'shared_leases.c',
  'space_grants.c',
)
