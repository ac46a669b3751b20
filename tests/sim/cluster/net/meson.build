sim_sources += files(
  'call.c',
  'channel.c',
  'connection.c',
  'message_text.c',
  'network.c',
  'queue.c',
  'server.c',
  'slice.c',
  'socket.c',
)
