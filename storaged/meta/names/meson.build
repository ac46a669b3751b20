storaged_sources += files('meta_read_names.c')
