storaged_sources += files('rare_rows.c', 'result_table.c')
