# What depends on more than gRPC's documented interface. See docs/design/libraries.md.
common_sources += files(
  'rpc_accept.c',
  'rpc_dialer.c',
  'rpc_self_check.c',
  'rpc_shutdown.c',
  'rpc_texts.c',
  'rpc_tuning.c',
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
