storaged_sources += files(
  'name_pass.c',
  'quota_ledger.c',
  'quota_metrics.c',
  'quota_service.c',
  'rows/parents.c',
  'rows/usage_change.c',
  'rows/usage_shares.c',
  'rows/usage_sql.c',
  'rows/usage_tally.c',
  'share_sender.c',
  'usage_read.c',
  'usage_service.c',
)
