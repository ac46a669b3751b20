common_sources = files(
  'acl.c',
  'array.c',
  'buf.c',
  'checksum.c',
  'clock.c',
  'coarse_set.c',
  'command_line.c',
  'crc.c',
  'database_name.c',
  'encoding.c',
  'err.c',
  'disk_outages.c',
  'fd_io.c',
  'hash_table.c',
  'local_dir.c',
  'local_inode.c',
  'local_tree.c',
  'log.c',
  'log_file.c',
  'metrics.c',
  'metrics_http.c',
  'object_id.c',
  'random.c',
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
subdir('rpc/express')
subdir('rpc/grpc')
subdir('rpc/path')

tsan_args = []
if get_option('b_sanitize') == 'thread'
  common_sources += files('../tests/tsan_hooks.c')
  foreach name : ['call_start_batch', 'completion_queue_next', 'server_shutdown_and_notify',
                  'slice_new_with_user_data']
    tsan_args += '-Wl,--wrap=grpc_' + name
  endforeach
endif

common_lib = static_library('common', common_sources,
  include_directories: root, c_args: jerasure_args,
  dependencies: [threads, protobuf_c, grpc, openssl, microhttpd, isal, jerasure, zstd, libmount],
  cpp_args: '-std=c++23')
common = declare_dependency(
  link_with: common_lib,
  link_args: tsan_args,
  include_directories: root,
  dependencies: [threads, protobuf_c])
