common_sources += files('arena.c')
