storaged_sources += files(
  'changes_list.c',
  'changes_locate.c',
  'changes_ranges.c',
)
