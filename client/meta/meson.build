client_sources += files(
  'commit_ticket.c',
  'inspect_queue.c',
  'meta_call.c',
  'meta_client.c',
  'sequence_window.c',
  'session.c',
  'session_defer.c',
  'session_heartbeat.c',
  'session_marker.c',
  'session_numbers.c',
  'session_queue.c',
  'shard_routes.c',
)
