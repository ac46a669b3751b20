# A disk that fails when told so, for disk.sh.
fail_disk = shared_library('fail_disk', 'fail_disk.c', dependencies: cc.find_library('dl', required: false))
# A wall clock that tests can set.
skew_clock = shared_library('skew_clock', 'skew_clock.c', dependencies: cc.find_library('dl', required: false))

# Real mounts of real clusters, in their short forms. Each has its approximate duration in seconds
# as its priority, so that the longest start first. The timeout allows for an overloaded machine.
mount_tests = {
  'outage': 55, 'locks': 50, 'coherence': 45, 'isolated': 40, 'failover': 40, 'grow': 40,
  'node_memory': 20, 'compressed': 35, 'redundancy': 30, 'certificates': 30, 'full_status': 15,
  'backup_holds': 40, 'links': 70, 'writeback': 40, 'clocks': 40, 'clock_certificates': 40,
  'snapshot_commands': 25, 'snapshot_cut': 10,
  'orphans': 40, 'dashboard': 40, 'disk': 35, 'heal': 35, 'backup': 35, 'encrypted': 35,
  'clones': 35, 'cross_shard': 30, 'loss': 30, 'controller': 30, 'rewrite': 30, 'applications': 30,
  'everyday_inodes': 30, 'everyday': 30, 'disks': 30, 'fencing': 25, 'leases': 25, 'deaths': 25,
  'scrub': 25, 'domains': 25, 'interrupted': 25, 'fstab': 25, 'confined': 25, 'evict': 25,
  'settings': 25, 'dead_disk': 20, 'full': 20, 'policy': 20, 'join': 20, 'shares': 20, 'waits': 20,
  'trouble': 20, 'tree': 15, 'fsck': 15, 'crash': 15, 'refusals': 15, 'lost_blocks': 15,
  'restore_twice': 15, 'basic': 15, 'posix': 15, 'late_servers': 15, 'idle': 15, 'model': 10,
  'extract': 10, 'wiped': 10, 'cold': 10, 'page_cache': 10, 'pages': 10, 'identities': 10,
  'lock_turns': 20, 'stored_backup': 25, 'trash': 30, 'trash_full': 20,
  'wire': 10, 'bounds': 10, 'space': 10, 'samba': 10, 'monitoring': 10, 'dashboard_http': 10,
  'placement': 10, 'metrics': 5, 'atomic_append': 5, 'replaced_name': 5, 'inode_numbers': 5,
  'large_file': 10, 'large_directory': 10, 'unmount': 5, 'hostname': 5, 'handles': 5,
  'snapshot_view': 10, 'snapshot_restore': 20, 'snapshot_database': 20,
  'quotas': 35, 'send': 25, 'send_random': 30, 'mirror': 35, 'mirror_faults': 15,
  'rename_claims': 20, 'sqlite_wal': 30, 'dead_mount': 15,
  'packed': 35, 'shards': 30, 'moved_files': 70,
}
foreach name, seconds : mount_tests
  test(name, files(name + '.sh'), args: [meson.project_build_root()],
    depends: [fail_disk, skew_clock, read_register, trespass, expire_identity], suite: 'mount',
    priority: seconds, timeout: 600)
endforeach

# See docs/fault-testing.md. scripts/soak runs the long forms, from fresh seeds.
foreach name : ['combined_faults', 'damage_sweep']
  test(name, files(name + '.sh'), args: [meson.project_build_root()],
    depends: skew_clock, suite: 'mount', priority: 50, timeout: 600)
endforeach
test('s3_faults', files('s3_faults.sh'), args: [meson.project_build_root()],
  depends: skew_clock, suite: 'mount', priority: 35, timeout: 600)
test('fault_checker', find_program('python3'),
  args: ['-B', '-m', 'unittest', 'faults.test_checker', 'faults.test_s3_history'],
  workdir: meson.project_source_root() / 'tests', suite: 'unit')

# From the earlier releases, which are built first.
foreach name, release : {'previous': 'f6ad5198', 'oldest': '92a8e1c'}
  test(name, files('upgrade.sh'), args: [meson.project_build_root(), release],
    suite: 'upgrade', priority: 100, timeout: 3600)
endforeach
test('upgrade_growth', files('upgrade_growth.sh'), args: [meson.project_build_root()],
  suite: 'upgrade', priority: 90, timeout: 3600)

lift_retention = executable('lift_retention', 'lift_retention.c', dependencies: client)
test('object_lock', files('object_lock.sh'), args: [meson.project_build_root()],
  depends: [lift_retention, skew_clock], suite: 'mount', priority: 35, timeout: 600)
