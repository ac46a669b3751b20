common_sources += files('arena.c', 'slices.c')
