fusefs_sources += files(
  'caller.c',
  'channel.c',
  'inflight.c',
  'ops.c',
  'ops_attr.c',
  'ops_dir.c',
  'ops_file.c',
  'ops_lock.c',
  'ops_name.c',
  'ops_snapshot.c',
  'ops_xattr.c',
  'syncfs.c',
)
