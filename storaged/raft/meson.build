foreach f : ['raft_types', 'raft_members', 'raft_log', 'raft_log_load', 'raft_message', 'raft_message_check', 'entry_list',
             'raft_group', 'raft_step', 'raft_receive', 'raft_change', 'raft_lag',
             'raft_node', 'raft_turn', 'raft_replica', 'raft_writer', 'raft_restart',
             'raft_peers', 'read_check', 'replica_id']
  if fs.exists(f + '.c')
    storaged_sources += files(f + '.c')
  endif
endforeach
