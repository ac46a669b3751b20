foreach f : ['apply', 'apply_namespace', 'apply_file', 'apply_session', 'apply_xattr', 'apply_lease', 'apply_file_lock', 'apply_map', 'apply_repair', 'apply_refuse', 'apply_move', 'meta_rewrite', 'meta_read_judge', 'meta_judge',
             'apply_part', 'apply_txn', 'meta_lock', 'meta_reader', 'meta_read_txn', 'txn_plan',
             'txn_coordinator', 'txn_carry', 'txn_run', 'txn_serve', 'txn_runner', 'meta_submit', 'meta_crossings',
             'meta_sql', 'meta_schema', 'meta_inode', 'meta_dentry', 'meta_extent',
             'meta_object', 'meta_db', 'meta_create', 'meta_copy', 'meta_replace', 'meta_check',
             'meta_read', 'meta_read_find', 'meta_read_file_lock', 'meta_read_map', 'meta_read_repair', 'meta_read_rewrite', 'meta_read_shard', 'reader_pool', 'wal_vfs',
             'page_format', 'page_seal', 'page_watch', 'page_shm', 'page_file', 'page_vfs', 'page_scrub', 'page_convert', 'shard_repair',
             'copy_source', 'copy_taker',
             'meta_pause', 'meta_restore', 'meta_migrate',
             'heal_verify', 'shard', 'shard_request', 'shard_apply', 'shard_store', 'task_pool',
             'meta_service', 'meta_router', 'meta_reads', 'meta_reply', 'meta_room',
             'sessions', 'session_limits', 'meta_heartbeat', 'recall', 'shares', 'share_rules', 'share_service', 'keeper', 'reaper', 'garbage', 'healer', 'rewriter', 'rewrite_plan', 'inline_copy', 'put_off', 'turns', 'sparse_objects', 'object_copier', 'speed', 'heal_nodes', 'heal_work', 'checker',
             'meta_digest', 'replica_compare', 'replica_poll', 'verdict_quorum']
  if fs.exists(f + '.c')
    storaged_sources += files(f + '.c')
  endif
endforeach
