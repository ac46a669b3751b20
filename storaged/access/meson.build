storaged_sources += files(
  'access.c',
  'allowance.c',
  'call_price.c',
  'fence.c',
  'gate.c',
  'identity_keeper.c',
  'throttle.c',
)
