storaged_sources += files(
  'access.c',
  'admin_recorder.c',
  'authorize_usage.c',
  'call_cost.c',
  'callers.c',
  'authorize.c',
  'connection_limit.c',
  'identity_renewer.c',
  'key_guard.c',
  'mirror_guard.c',
  'throttle.c',
  'visibility.c',
)
