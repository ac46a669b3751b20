# A disk that fails when told so, for disks/disk.sh.
fail_disk = shared_library('fail_disk', 'fail_disk.c', dependencies: cc.find_library('dl', required: false))
# A wall clock that tests can set.
skew_clock = shared_library('skew_clock', 'skew_clock.c', dependencies: cc.find_library('dl', required: false))

# Real mounts of real clusters, in their short forms, by folder and suite. Each has its approximate duration
# in seconds as its priority, so that the longest start first. The timeout allows for an overloaded machine.
# A test that needs over ten seconds of CPU time belongs in `extended`, unless it covers a main promise.
# Only scripts/soak runs the suite `long`.
mount_tests = {
  'backups': {
    'mount': {'restore_twice': 15},
    'extended': {
      'backup': 35, 'backup_holds': 40, 'backup_jobs': 15, 'backup_key': 5, 'interrupted': 25,
      'mirror': 35, 'mirror_faults': 15, 'send': 25, 'stored_backup': 25, 'way_back': 25,
    },
    'long': {'send_random': 30, 'damaged_backup': 30},
  },
  'cluster': {
    'mount': {'express_switch': 5, 'hostname': 5},
    'extended': {
      'clocks': 40, 'controller': 30, 'domains': 25, 'grow': 40, 'moved_files': 70, 'settings': 25, 'shards': 30,
      'shrink': 20,
    },
  },
  'consistency': {
    'mount': {
      'atomic_append': 5, 'coherence': 45, 'dormant': 35, 'failed_append': 5, 'fencing': 25, 'leases': 25, 'locks': 50, 'mappings': 10,
      'page_cache': 10, 'plain_io': 30, 'readers': 10, 'replaced_name': 5, 'sqlite_wal': 30,
    },
    'extended': {'lock_turns': 20, 'rename_claims': 20, 'shares': 20},
  },
  'disks': {
    'mount': {
      'classes': 25, 'dead_before_narrow': 15, 'dead_disk': 20, 'disk': 35, 'freed': 25, 'full': 20,
      'full_backup': 10, 'full_mapping': 10, 'full_status': 15, 'overwrite': 50, 'tiers': 90,
    },
    'extended': {'disks': 30, 'replace_disks': 15, 'service_disks': 20, 'slow_disk': 25},
    'long': {'tier_pressure': 80},
  },
  'efficiency': {
    'mount': {'bounds': 10, 'idle': 15, 'placement': 10},
    'extended': {
      'buffers': 10, 'cold': 10, 'cross_shard': 30, 'everyday': 30, 'large_directory': 10, 'large_file': 10,
      'many_writers': 20, 'node_memory': 20,
    },
    'long': {'everyday_inodes': 30},
  },
  'events': {
    'mount': {'command_events': 10},
    'extended': {'cached_reader': 10, 'events': 60, 'held_shard': 25, 'inotify': 40, 'inotify_programs': 20, 'watch': 40},
  },
  'failures': {
    'mount': {'crash': 15, 'deaths': 25, 'narrow': 30, 'pages': 10, 'writeback': 40},
    'extended': {'failover': 40, 'isolated': 40, 'links': 70, 'one_connection': 40, 'outage': 55},
  },
  'monitoring': {
    'mount': {'dashboard_http': 10, 'metrics': 5, 'notify': 15},
    'extended': {'dashboard': 90, 'health': 20, 'monitoring': 10, 'redundancy': 30},
  },
  'mounting': {
    'mount': {
      'auto_unmount': 5, 'basic': 15, 'client_setup': 10, 'cut_off': 15, 'dead_mount': 15, 'evict': 25, 'handover': 20,
      'inner_mounts': 20, 'late_servers': 15, 'sharing': 20, 'sleep': 5, 'sleep_notice': 10, 'unmount': 5, 'waits': 20,
    },
    'extended': {
      'fstab': 60, 'handover_outage': 30, 'hidden_mounts': 30, 'journal': 60, 'respawn': 60, 'respawn_alone': 30, 'respawn_damage': 30,
      'successor': 20, 'trouble': 20, 'units': 90,
    },
  },
  'posix': {
    'mount': {
      'copies': 10, 'exact': 10, 'fallocate': 15, 'handles': 5, 'idmap': 10, 'inode_numbers': 5, 'kernel': 5,
      'model': 10, 'moving_data': 5, 'munmap': 5, 'nfs': 5, 'orphans': 40, 'posix': 15, 'samba': 10, 'sync_gate': 30,
      'syncfs': 35, 'tree': 15,
    },
    'extended': {'applications': 30, 'calls': 15, 'chattr': 25, 'many_xattrs': 15, 'open_files': 30},
  },
  'repair': {
    'mount': {'block_damage': 25, 'fsck': 15, 'loss': 30, 'lost_blocks': 15, 'scrub': 25, 'wiped': 10},
    'extended': {'damage_readers': 25, 'extract': 10, 'heal': 35, 'older_logs': 25, 'recovered_clones': 25},
  },
  'security': {
    'mount': {'confined': 25, 'encrypted_moves': 10, 'identities': 10, 'principals': 30, 'refusals': 15, 'wire': 10},
    'extended': {'certificates': 30, 'clock_certificates': 40, 'encrypted': 35, 'join': 20},
  },
  'server': {
    'mount': {'server': 25, 'server_first_start': 15, 'server_keys': 25, 'server_move': 25},
    'extended': {'nines': 25, 'server_former_keys': 50, 'server_disks': 90},
    'long': {'server_changes': 50, 'server_pair': 50},
  },
  'snapshots': {
    'mount': {
      'snapshot_commands': 25, 'snapshot_copy': 15, 'snapshot_cut': 10, 'snapshot_view': 10, 'snapshots_name': 5,
      'trash': 30, 'volume_convert': 20,
    },
    'extended': {
      'snapshot_database': 20, 'snapshot_restore': 20, 'snapshot_storage': 40, 'trash_full': 20, 'volume_churn': 15,
    },
    'long': {'rollback_full': 180, 'undo_model': 90},
  },
  'storage': {
    'mount': {'accounts': 20, 'clones': 35, 'quotas': 35, 'rewrite': 30, 'space': 10},
    'extended': {'compressed': 35, 'packed': 35, 'policy': 20},
  },
}
# `scripts/test` leaves these to `extended`, unless it is given the suite `mount`.
slow_mount_tests = [
  'clones', 'confined', 'dashboard_http', 'disk', 'evict', 'idle', 'orphans', 'quotas', 'rewrite', 'scrub', 'server',
  'server_move', 'snapshot_commands', 'sqlite_wal', 'syncfs', 'tiers', 'trash', 'volume_convert',
]
# Of those and of `extended`, CI has time for these on a slow machine.
essential_mount_tests = [
  'confined', 'encrypted', 'fstab', 'hidden_mounts', 'journal', 'quotas', 'respawn', 'server', 'stored_backup', 'syncfs',
  'trash', 'units',
]
foreach folder, suites : mount_tests
  foreach suite, tests : suites
    foreach name, seconds : tests
      marks = (name in slow_mount_tests ? ['slow'] : []) + (name in essential_mount_tests ? ['essential'] : [])
      test(name, files(folder / name + '.sh'), args: [meson.project_build_root()],
        depends: [fail_disk, skew_clock, read_register, trespass, expire_identity, hdd],
        suite: [suite] + marks, priority: seconds, timeout: 600)
    endforeach
  endforeach
endforeach

# The tests whose result can depend on the kernel run again in guests. CI runs the first list on Linux 6.1.
old_kernel_tests = ['kernel']
kernel_tests = {
  'consistency': ['atomic_append', 'locks', 'mappings', 'page_cache', 'readers', 'shares'],
  'events': ['inotify'],
  'failures': ['pages'],
  'mounting': ['auto_unmount', 'dead_mount', 'handover', 'hidden_mounts', 'inner_mounts', 'respawn', 'sharing', 'suspend', 'unmount'],
  'posix': [
    'calls', 'chattr', 'exact', 'fallocate', 'handles', 'idmap', 'kernel', 'munmap', 'open_files', 'orphans', 'posix',
    'sync_gate', 'syncfs',
  ],
}
foreach linux : kernels
  foreach folder, names : kernel_tests
    foreach name : names
      if name != 'idmap' or linux != '6.1'
        test(name + '_' + linux, on_kernel, args: [linux, files(folder / name + '.sh'), meson.project_build_root()],
          suite: linux == '6.1' and name in old_kernel_tests ? ['kernels', 'old_kernel'] : 'kernels', priority: 150, timeout: 3600)
      endif
    endforeach
  endforeach
  test('units_' + linux, files('mounting/units.sh'), args: [meson.project_build_root()], env: {'GABION_TEST_LINUX': linux},
    suite: 'kernels', priority: 300, timeout: 3600)
endforeach

# See docs/fault-testing.md. scripts/soak runs the long forms, from fresh seeds.
foreach name, folder : {'damage_sweep': 'repair', 's3_faults': 'failures'}
  test(name, files(folder / name + '.sh'), args: [meson.project_build_root()],
    depends: skew_clock, suite: 'extended', priority: 50, timeout: 600)
endforeach
test('sector_sweep', files('repair/damage_sweep.sh'),
  args: [meson.project_build_root(), '--sectors', '20', '--sample', '12', '--jobs', '1'],
  depends: hdd, suite: 'extended', priority: 40, timeout: 600)
test('power_cuts', files('failures/power_cuts.sh'), args: [meson.project_build_root()],
  depends: hdd, suite: ['extended', 'essential'], priority: 30, timeout: 600)
# Its seven nodes and 27 programs need two cores.
test('combined_faults', files('failures/combined_faults.sh'), args: [meson.project_build_root()],
  depends: skew_clock, suite: 'extended', is_parallel: false, priority: 200, timeout: 600)
test('fault_checker', find_program('python3'),
  args: ['-B', '-m', 'unittest', 'faults.test_checker', 'faults.test_redundancy', 'faults.test_s3_history'],
  workdir: meson.project_source_root() / 'tests', suite: 'unit')

# The stored data of every release, and a running cluster of the newest one, which is built first.
# The oldest one passes through all migrations, so CI cuts the power of that.
releases = []
foreach line : import('fs').read('../releases/list').strip().split('\n')
  releases += line.split()[0]
  test('stored_' + releases[-1], files('upgrade/stored_release.sh'),
    args: [meson.project_build_root(), releases[-1], releases.length() == 1 ? ['--power'] : []],
    depends: hdd, suite: 'upgrade', timeout: 600)
  if releases.length() > 1
    test('stored_power_' + releases[-1], files('upgrade/stored_release.sh'),
      args: [meson.project_build_root(), releases[-1], '--power'], depends: hdd, suite: 'extended', timeout: 600)
  endif
endforeach
test('from_' + releases[-1], files('upgrade/upgrade.sh'), args: [meson.project_build_root()],
  suite: 'upgrade', priority: 100, timeout: 3600)
test('upgrade_parent', files('upgrade/upgrade_parent.sh'), args: [meson.project_build_root()],
  suite: 'upgrade', timeout: 3600)

lift_retention = executable('lift_retention', 'lift_retention.c', dependencies: client)
test('object_lock', files('security/object_lock.sh'), args: [meson.project_build_root()],
  depends: [lift_retention, skew_clock], suite: 'extended', priority: 35, timeout: 600)
test('mount_versions', files('security/mount_versions.sh'), args: [meson.project_build_root()],
  suite: 'extended', timeout: 600)
