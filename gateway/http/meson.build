gateway_sources += files(
  'arena.c',
  'connection.c',
  'coroutine.c',
  'exchange.c',
  'head.c',
  'listener.c',
  'server.c',
  'text.c',
)
