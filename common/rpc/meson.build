common_sources += files(
  'rpc_args.c',
  'rpc_call.c',
  'rpc_caller.c',
  'rpc_client.c',
  'rpc_credentials.c',
  'rpc_message.c',
  'rpc_metrics.c',
  'rpc_peer.c',
  'rpc_request.c',
  'rpc_server.c',
  'rpc_server_stream.c',
  'rpc_stream.c',
)
