cli_sources = files(
  'argument_values.c',
  'consent.c',
  'failure.c',
  'fstab.c',
  'local_cluster.c',
  'local_mount.c',
  'local_path.c',
  'local_server.c',
  'mount_entries.c',
  'node_files.c',
  'tree_arguments.c',
  'tree_command.c',
)
subdir('output')
subdir('admin')

cli_lib = static_library('cli', cli_sources, dependencies: [client, jansson])
cli = declare_dependency(link_with: cli_lib, dependencies: [client, jansson])
