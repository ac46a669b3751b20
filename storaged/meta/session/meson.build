storaged_sources += files(
  'session_limits.c',
  'session_loader.c',
  'sessions.c',
  'recall_waits.c',
  'lease_queue.c',
  'lease_quota.c',
  'lease_rules.c',
  'lease_waits.c',
  'shared_leases.c',
  'space_grants.c',
)
