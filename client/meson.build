client_sources = files(
  'client.c',
  'client_metrics.c',
  'client_session.c',
  'fs_annotation.c',
  'fs_append.c',
  'fs_attr.c',
  'fs_cache.c',
  'fs_change.c',
  'fs_database.c',
  'fs_dir.c',
  'fs_file.c',
  'fs_io.c',
  'fs_lock.c',
  'fs_lookup.c',
  'fs_name.c',
  'fs_policy.c',
  'fs_quota.c',
  'fs_rename.c',
  'fs_setattr.c',
  'fs_xattr.c',
)
subdir('annotation')
subdir('meta')
subdir('cluster')
subdir('data')
subdir('file')
subdir('inode')
subdir('name')
subdir('lease')
subdir('lock')
subdir('quota')
subdir('whole')
subdir('snapshot')
subdir('bulk')
subdir('handover')

client_lib = static_library('client', client_sources, dependencies: cluster)
client = declare_dependency(link_with: client_lib, dependencies: cluster)
