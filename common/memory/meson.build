common_sources += files('arena.c', 'group_limit.c', 'slices.c')
