ctl_sources = []
ctl_args = []
subdir('util')
subdir('host')
subdir('setup')
subdir('tree')
subdir('status')
subdir('fsck')
subdir('dashboard')
subdir('notify')
subdir('watch')
subdir('policy')
subdir('node')
subdir('cluster')
subdir('identity')
subdir('server')
subdir('disk')

ctl_lib = static_library('ctl', ctl_sources, c_args: ctl_args, dependencies: [cli, gfshare, jansson, microhttpd, systemd])
ctl = declare_dependency(link_with: ctl_lib, dependencies: [cli, jansson])
ctl_program = executable('gabion', 'main.c', dependencies: ctl,
  c_args: version_arg, install: true)
