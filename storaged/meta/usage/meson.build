storaged_sources += files(
  'quota_ledger.c',
  'quota_metrics.c',
  'quota_service.c',
  'quota_sweep.c',
  'rows/parents.c',
  'rows/usage_change.c',
  'rows/usage_shares.c',
  'rows/usage_sql.c',
  'rows/usage_tally.c',
  'share_sender.c',
  'usage_read.c',
  'usage_service.c',
)
