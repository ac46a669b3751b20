storaged_sources += files(
  'session_limits.c',
  'sessions.c',
  'share_rules.c',
  'shares.c',
)
