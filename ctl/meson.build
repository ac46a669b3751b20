ctl_sources = files(
  'argument_values.c',
  'arguments.c',
  'client.c',
  'create.c',
  'disk.c',
  'help.c',
  'host_setup.c',
  'identities.c',
  'join.c',
  'local_cluster.c',
  'maintenance.c',
  'mounts.c',
  'node.c',
  'node_files.c',
  'path_policy.c',
  's3_user.c',
  'scrub.c',
  'settings.c',
  'shards.c',
)
subdir('util')
subdir('host')
subdir('tree')
subdir('status')
subdir('fsck')
subdir('dashboard')

ctl_lib = static_library('ctl', ctl_sources, dependencies: [proto, jansson, microhttpd])
ctl = declare_dependency(link_with: ctl_lib, dependencies: [proto, jansson])
ctl_program = executable('gabion', 'main.c', dependencies: ctl,
  c_args: version_arg, install: true)
