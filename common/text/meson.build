common_sources += files('unit_name.c', 'utf8.c')
