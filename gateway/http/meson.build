gateway_sources += files(
  'connection.c',
  'coroutine.c',
  'exchange.c',
  'head.c',
  'listener.c',
  'server.c',
  'text.c',
)
