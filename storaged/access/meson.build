storaged_sources += files(
  'access.c',
  'token_bucket.c',
  'call_cost.c',
  'authorize.c',
  'connection_limit.c',
  'identity_renewer.c',
  'throttle.c',
)
