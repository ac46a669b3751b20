client_sources = files(
  'client.c',
  'client_metrics.c',
)
subdir('meta')
subdir('cluster')
subdir('data')
subdir('file')
subdir('inode')
subdir('lease')
subdir('lock')

client_lib = static_library('client', client_sources, dependencies: proto)
client = declare_dependency(link_with: client_lib, dependencies: proto)
