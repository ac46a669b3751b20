fs = import('fs')

common_sources = []
foreach f : [
  'err', 'acl', 'object_id', 'buf', 'clock', 'log', 'path_print', 'progress', 'config', 'checksum', 'ec',
  'placement', 'policy', 'placement_plan', 'placement_share', 'placement_spares', 'rpc_client', 'rpc_peer', 'rpc_call', 'rpc_server', 'rpc_request', 'rpc_server_stream', 'rpc_stream', 'rpc_message', 'rpc_args', 'rpc_address', 'rpc_metrics', 'rpc_credentials', 'rpc_caller', 'role', 'pem_file', 'identity', 'authority', 'cipher', 'key_file', 'key_ring', 'inline_cipher', 'key_request', 'join_token', 'first_contact', 'objio',
  'object_read', 'block_restore', 'object_sync', 'object_write', 'stripe', 'stripe_read', 'metrics', 'metrics_http', 'timer', 'list', 'hash']
  if fs.exists(f + '.c')
    common_sources += f + '.c'
  endif
endforeach

common_lib = static_library('common', common_sources,
  include_directories: [root, include_directories('/usr/include/jerasure', is_system: true)],
  dependencies: [threads, protobuf_c, grpc, openssl, inih, microhttpd, isal, jerasure])
common = declare_dependency(
  link_with: common_lib,
  include_directories: root,
  dependencies: [threads, protobuf_c])
