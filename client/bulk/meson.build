client_sources += files(
  'bulk.c',
  'bulk_change.c',
  'bulk_data.c',
  'changes.c',
  'gather.c',
  'inspect.c',
  'op_queue.c',
  'tree.c',
  'tree_locate.c',
)
