transfer_sources += files(
  'changes.c',
  'diff.c',
  'parallel.c',
  'tree.c',
  'tree_locate.c',
)
