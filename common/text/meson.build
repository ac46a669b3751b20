common_sources += files('size_text.c', 'unit_name.c', 'utf8.c')
