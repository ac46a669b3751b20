test('packages', files('packages.sh'), suite: 'packages', timeout: 2400)
test('boot', files('boot.sh'), args: [meson.project_build_root()], suite: 'packages', timeout: 600)
test('drill', files('drill.sh'), args: [meson.project_build_root()], suite: 'packages', timeout: 900)
foreach release : ['bookworm', 'trixie']
  test('readme_' + release, files('readme.sh'), args: ['--debian', release], suite: 'packages', timeout: 1800)
endforeach
foreach name : ['bookworm', 'trixie', 'glibc', 'image', 'podman', 'installer', 'arm64', 'client',
    'drill1', 'drill2', 'drill3', 'drill6']
  test('archive_' + name, files('archive.sh'), args: [meson.project_build_root(), name],
    suite: 'packages', timeout: 1800)
endforeach
test('readme', files('readme.sh'), args: [meson.project_build_root()], suite: 'install', timeout: 180)
test('installed', files('installed.sh'), args: [meson.project_build_root()], suite: 'install', timeout: 120)
test('setup', files('setup.sh'), suite: 'install', timeout: 120)
# Its 17 nodes need two cores.
test('hosts', files('hosts.sh'), args: [meson.project_build_root()],
  suite: 'extended', is_parallel: false, priority: 200, timeout: 1200)
