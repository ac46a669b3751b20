client_sources += files(
  'ledger.c',
  'ledger_read.c',
)
