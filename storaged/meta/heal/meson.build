storaged_sources += files(
  'heal_margins.c',
  'heal_nodes.c',
  'heal_ops.c',
  'heal_work.c',
)
