storaged_sources = files('access.c', 'allowance.c', 'call_price.c', 'throttle.c', 'fence.c', 'node.c', 'node_metrics.c', 'metadata.c', 'metadata_metrics.c', 'metadata_replicas.c', 'map_keeper.c', 'formation.c', 'formation_file.c', 'state_file.c', 'metadata_found.c', 'metadata_lost.c', 'db_files.c', 'leader_balance.c', 'daemon_options.c', 'superblock.c', 'cluster_service.c', 'data_keys.c', 'identity_keeper.c', 'join_log.c', 'registrar.c', 'notify.c', 'journal.c', 'gate.c')
subdir('block')
subdir('meta')
subdir('raft')
subdir('scrub')
subdir('health')
subdir('membership')
subdir('extract')
subdir('backup')
storaged_lib = static_library('storaged', storaged_sources,
  dependencies: [proto, sqlite3, raft, systemd])
storaged = declare_dependency(link_with: storaged_lib, dependencies: [proto, sqlite3, raft])
storaged_program = executable('gabion-storaged', 'main.c', dependencies: storaged,
  c_args: version_arg, install: true)
