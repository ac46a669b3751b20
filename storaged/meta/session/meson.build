storaged_sources += files(
  'session_limits.c',
  'sessions.c',
  'lease_rules.c',
  'shared_leases.c',
)
