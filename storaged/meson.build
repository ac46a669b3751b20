storaged_sources = files(
  'backup_main.c',
  'cluster_metrics.c',
  'cluster_service.c',
  'daemon_options.c',
  'extract_main.c',
  'feature_service.c',
  'journal.c',
  'local_nodes.c',
  'machine_id.c',
  'memory_budget.c',
  'node.c',
  'node_dirs.c',
  'node_metrics.c',
  'node_parts.c',
  'node_report.c',
  'notify_systemd.c',
  'offline.c',
  'reuse_guard.c',
  'server_step.c',
)
subdir('sql')
subdir('state')
subdir('convert')
subdir('access')
subdir('block/segment')
subdir('block')
subdir('block/service')
subdir('raft')
subdir('membership')
subdir('scrub')
subdir('meta/db')
subdir('meta/slots')
subdir('meta/apply')
subdir('meta/query')
subdir('meta/check')
subdir('meta/shard')
subdir('meta/session')
subdir('meta/txn')
subdir('meta/trash')
subdir('meta/jobs')
subdir('meta/usage')
subdir('meta/feed')
subdir('meta/planner')
subdir('meta/snapshot')
subdir('meta/service')
subdir('join')
subdir('replicas')
subdir('health')
subdir('extract')
subdir('backup')

storaged_lib = static_library('storaged', storaged_sources,
  dependencies: [cluster, sqlite3, raft, systemd])
storaged = declare_dependency(link_with: storaged_lib, dependencies: [cluster, sqlite3, raft])
storaged_program = executable('gabion-storaged', 'main.c', dependencies: storaged,
  c_args: version_arg, install: true)
