storaged_sources += files('name_log.c')
