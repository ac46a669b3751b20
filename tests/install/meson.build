# The tests that compile start first.
test('packages', files('packages.sh'), args: [meson.project_build_root()],
  suite: 'packages', priority: 3, timeout: 3600)
test('boot', files('boot.sh'), args: [meson.project_build_root()], suite: 'packages', timeout: 600)
test('drill', files('drill.sh'), args: [meson.project_build_root()], suite: 'packages', timeout: 900)
foreach release : ['trixie', 'bookworm']
  test('readme_' + release, files('readme.sh'), args: [meson.project_build_root(), release],
    suite: 'packages', priority: 2, timeout: 3600)
endforeach
foreach name : ['arm64', 'client', 'upgrade3', 'drill6', 'drill2', 'drill1',
    'installer', 'glibc', 'podman', 'image', 'bookworm', 'trixie']
  test('archive_' + name, files('archive.sh'), args: [meson.project_build_root(), name],
    suite: 'packages', priority: name in ['arm64', 'client'] ? 1 : 0, timeout: 3600)
endforeach
test('newer_grpc', files('newer_grpc.sh'), args: [meson.project_build_root()], suite: 'packages', priority: 2, timeout: 3600)
test('readme', files('readme.sh'), args: [meson.project_build_root()], suite: 'install', priority: 30, timeout: 600)
test('installed', files('installed.sh'), args: [meson.project_build_root()], suite: 'install', priority: 10, timeout: 600)
test('setup', files('setup.sh'), suite: 'install', timeout: 120)
test('quick_build', files('quick_build.sh'), suite: 'install', timeout: 120)
test('release', files('release.sh'), suite: 'install', timeout: 120)
test('manual', files('manual.sh'), args: [meson.project_build_root()], suite: 'install', timeout: 120)
test('skips', files('skips.sh'), suite: 'install', timeout: 120)
test('lint', files('lint.sh'), suite: 'install', timeout: 120)
# scripts/soak runs more seeds, and scripts/test kernels some in guests.
foreach seed : ['1', '2', '3', '61']
  test('machines_' + seed, files('machines.sh'), args: [meson.project_build_root()], env: {'SEED': seed},
    suite: seed == '1' ? ['extended', 'essential'] : 'extended', priority: 30, timeout: 600)
endforeach
# Its 17 nodes need two cores.
test('hosts', files('hosts.sh'), args: [meson.project_build_root()],
  suite: 'long', is_parallel: false, priority: 200, timeout: 1200)

# In guests with the kernels of kernels.bash. See also ../mount/meson.build.
kernels = ['6.1', '6.12']
on_kernel = files('on_kernel.sh')
test('automount_short', files('automount.sh'), args: [meson.project_build_root(), '--short'], env: {'GABION_TEST_LINUX': '6.1'},
  suite: 'old_kernel', priority: 150, timeout: 1800)
foreach linux : kernels
  test('automount_' + linux, files('automount.sh'), args: [meson.project_build_root()], env: {'GABION_TEST_LINUX': linux},
    suite: 'kernels', priority: 150, timeout: 1800)
  test('boot_' + linux, files('boot.sh'), args: [meson.project_build_root()], env: {'GABION_TEST_LINUX': linux},
    suite: 'kernels', priority: 300, timeout: 3600)
  test('moves_' + linux, files('moves.sh'), args: [meson.project_build_root(), '10', linux], suite: 'kernels', priority: 200, timeout: 3600)
  foreach seed : ['1', '2', '4']
    test('machines_@0@_@1@'.format(seed, linux), files('machines.sh'), args: [meson.project_build_root()],
      env: {'GABION_TEST_LINUX': linux, 'SEED': seed}, suite: 'kernels', priority: 200, timeout: 3600)
  endforeach
  foreach way : ['fstab', 'unit', 'automount']
    test('boots_@0@_@1@'.format(way, linux), files('boots.sh'), args: [meson.project_build_root(), linux, way],
      suite: 'boots', timeout: 14400)
  endforeach
endforeach
