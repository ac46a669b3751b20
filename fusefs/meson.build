fusefs_sources = []
subdir('echo')
subdir('ops')
subdir('options')
subdir('system')
subdir('process')
subdir('unit')
subdir('sleep')
subdir('mount')
subdir('handover')

fusefs_lib = static_library('fusefs', fusefs_sources,
  c_args: '-DFUSE_USE_VERSION=312', dependencies: [client, fuse3, libmount, systemd])
fusefs = declare_dependency(link_with: fusefs_lib, dependencies: [client, fuse3, libmount, systemd])
fusefs_program = executable('gabion-fusefs', 'main.c',
  c_args: '-DGABION_VERSION="' + meson.project_version() + '"',
  dependencies: fusefs, install: true)
# What mount(8) and umount(8) run, if they find it: they look in /sbin only,
# which is where --prefix=/usr puts it.
foreach type : ['gabion', 'fuse.gabion', 'fuseblk.gabion']
  install_symlink('mount.' + type, install_dir: get_option('sbindir'),
    pointing_to: '..' / get_option('bindir') / 'gabion-fusefs')
endforeach
executable('umount.fuse.gabion', 'umount.c', 'system/bdi.c',
  dependencies: common, install: true, install_dir: get_option('sbindir'))
install_symlink('umount.fuseblk.gabion', install_dir: get_option('sbindir'),
  pointing_to: 'umount.fuse.gabion')
