common_sources = files(
  'acl.c',
  'array.c',
  'buf.c',
  'checksum.c',
  'clock.c',
  'coarse_set.c',
  'command_line.c',
  'crc.c',
  'encoding.c',
  'err.c',
  'fd_io.c',
  'hash_table.c',
  'local_inode.c',
  'log.c',
  'metrics.c',
  'metrics_http.c',
  'object_id.c',
  'resident.c',
  'rpc_address.c',
  'suggestion.c',
  'token_bucket.c',
)
subdir('memory')
subdir('config')
subdir('terminal')
subdir('text')
subdir('thread')
subdir('tls')
subdir('crypto')
subdir('object')
subdir('rpc')
subdir('rpc/path')

common_lib = static_library('common', common_sources,
  include_directories: [root, include_directories('/usr/include/jerasure', is_system: true)],
  dependencies: [threads, protobuf_c, grpc, openssl, microhttpd, isal, jerasure, zstd],
  cpp_args: '-std=c++17')
common = declare_dependency(
  link_with: common_lib,
  include_directories: root,
  dependencies: [threads, protobuf_c])
