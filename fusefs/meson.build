fusefs_sources = []
foreach f : [
  # The bytes of files.
  'file', 'file_store', 'file_read', 'file_write', 'file_flush', 'file_fold', 'file_order', 'file_change', 'file_layout',
  'extent_map', 'source', 'stripe_log', 'write_memory', 'unsynced', 'pending', 'fetch', 'flush_batch',
  'file_outcome', 'log_copy', 'file_fence', 'commit_ticket', 'lost_locks', 'ops_fence',
  'read_cache', 'readahead', 'io_pool',
  # Names, attributes, the session, and FUSE.
  'meta_client', 'meta_call', 'shard_routes', 'map_watch', 'own_identity', 'sequence_window', 'session', 'session_keeper', 'session_numbers', 'session_queue', 'session_defer', 'session_mark', 'own_dirs', 'leases', 'lease_changes', 'lease_keeper', 'lease_spares', 'lease_writeback', 'lock_ranges', 'own_locks', 'held_locks', 'lock_keeper', 'file_locks', 'dir_slot', 'inode', 'inode_own', 'inode_orphan', 'inode_pages', 'inode_share', 'share_keeper', 'layout_ahead', 'inode_read', 'inode_xattr', 'inode_file', 'name_hints', 'dir_page', 'dir_ahead', 'file_meta', 'statfs', 'policies', 'mount_keys', 'confines', 'read_times', 'client', 'client_metrics',
  'ops', 'ops_append', 'ops_attr', 'ops_dir', 'ops_dots', 'ops_file', 'ops_lock', 'ops_lookup', 'ops_name', 'ops_pages', 'ops_policy', 'ops_range', 'ops_rename', 'ops_saved', 'ops_xattr',
  'options', 'option_list', 'options_usage', 'mount_source', 'mountpoint', 'channel', 'caller', 'inflight', 'daemon', 'log_carrier', 'mount']
  if fs.exists(f + '.c')
    fusefs_sources += files(f + '.c')
  endif
endforeach
fusefs_lib = static_library('fusefs', fusefs_sources,
  c_args: '-DFUSE_USE_VERSION=312', dependencies: [proto, fuse3])
fusefs = declare_dependency(link_with: fusefs_lib, dependencies: [proto, fuse3])
if fs.exists('main.c')
  fusefs_program = executable('gabion-fusefs', 'main.c',
    c_args: '-DGABION_VERSION="' + meson.project_version() + '"',
    dependencies: fusefs, install: true)
  # What mount(8) and umount(8) run, if they find it: they look in /sbin only,
  # which is where --prefix=/usr puts it.
  foreach type : ['gabion', 'fuse.gabion']
    install_symlink('mount.' + type, install_dir: get_option('sbindir'),
      pointing_to: '..' / get_option('bindir') / 'gabion-fusefs')
  endforeach
  executable('umount.fuse.gabion', 'umount.c',
    include_directories: root, install: true, install_dir: get_option('sbindir'))
endif
