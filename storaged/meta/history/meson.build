storaged_sources += files(
  'history.c',
  'history_list.c',
  'history_prune.c',
  'history_report.c',
  'history_tables.c',
  'name_log.c',
)
