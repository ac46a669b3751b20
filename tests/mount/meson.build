# A disk that fails when told so, for disk.sh.
fail_disk = shared_library('fail_disk', 'fail_disk.c', dependencies: cc.find_library('dl', required: false))

# Real mounts of real clusters, each with its own ports and folders; the longest
# first, as they run side by side.
foreach t : [['tree', 900], ['rewrite', 1200], ['grow', 1200], ['controller', 900], ['heal', 900],
             ['leases', 900], ['page_cache', 300], ['atomic_append', 300],
             ['inode_numbers', 300], ['replaced_name', 300], ['scrub', 900], ['loss', 600], ['bounds', 600], ['crash', 600],
             ['failover', 600], ['model', 600], ['policy', 600], ['encrypted', 600], ['space', 600], ['isolated', 300],
             ['disk', 300], ['wiped', 300], ['outage', 300], ['locks', 300], ['fencing', 300], ['trouble', 300], ['full', 300],
             ['dead_disk', 300], ['lost_blocks', 300],
             ['fsck', 300], ['extract', 300], ['fstab', 300], ['late_servers', 300], ['posix', 300], ['basic', 120], ['metrics', 120],
             ['identities', 180], ['refusals', 300], ['pages', 300], ['wire', 180], ['join', 180], ['confined', 180], ['backup', 600], ['shares', 600],
             ['orphans', 300], ['waits', 300], ['unmount', 180], ['domains', 600], ['hostname', 300], ['restore_twice', 400],
             ['deaths', 600], ['cold', 400], ['handles', 300], ['interrupted', 600], ['applications', 600], ['coherence', 900]]
  test(t[0], files(t[0] + '.sh'), args: [meson.project_build_root()],
    depends: [fail_disk, read_register, trespass, expire_identity], suite: 'mount', timeout: t[1])
endforeach

# See docs/fault-testing.md. scripts/soak runs the long forms, from fresh seeds.
skew_clock = shared_library('skew_clock', 'skew_clock.c', dependencies: cc.find_library('dl', required: false))
foreach name : ['combined_faults', 'damage_sweep']
  test(name, files(name + '.sh'), args: [meson.project_build_root()], env: {'SEED': '1'},
    depends: skew_clock, suite: 'mount', timeout: 600)
endforeach
test('fault_checker', find_program('python3'), args: ['-B', '-m', 'unittest', 'faults.test_checker'],
  workdir: meson.project_source_root() / 'tests', suite: 'unit')

# From the previous release, which is built first.
test('previous', files('upgrade.sh'), args: [meson.project_build_root()],
  suite: 'upgrade', timeout: 3600)
