client_sources += files(
  'journal.c',
  'journal_dir.c',
  'journal_read.c',
  'ledger.c',
  'ledger_changes.c',
  'ledger_read.c',
  'spool.c',
)
