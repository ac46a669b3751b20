common_sources += files(
  'rpc_args.c',
  'rpc_call.c',
  'rpc_caller.c',
  'rpc_channel.c',
  'rpc_client.c',
  'rpc_credentials.c',
  'rpc_dialer.c',
  'rpc_link.c',
  'rpc_long_poll.c',
  'rpc_lookup.c',
  'rpc_message.c',
  'rpc_metrics.c',
  'rpc_peer.c',
  'rpc_probe.c',
  'rpc_request.c',
  'rpc_server.c',
  'rpc_server_stream.c',
  'rpc_shutdown.c',
  'rpc_stream.c',
  'rpc_timers.c',
)

# Newer versions of gRPC have no log callback; see rpc_log.h.
if cc.has_function('gpr_set_log_function', dependencies: grpc) and \
   cc.has_function('gpr_set_log_verbosity', dependencies: grpc)
  common_sources += files('rpc_log_gpr.c')
else
  add_languages('cpp', native: false)
  common_sources += files('rpc_log_absl.cc')
  foreach name : ['globals', 'initialize', 'sink', 'sink_registry']
    grpc += dependency('absl_log_' + name, include_type: 'system')
  endforeach
endif
