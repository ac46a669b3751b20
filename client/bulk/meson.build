client_sources += files(
  'bulk.c',
  'bulk_change.c',
  'bulk_data.c',
  'changes.c',
  'gather.c',
  'inspect.c',
  'light_client.c',
  'op_queue.c',
  'path_cache.c',
  'tree.c',
  'tree_locate.c',
)
