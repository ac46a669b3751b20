storaged_sources += files(
  'name_pass.c',
  'quota_ledger.c',
  'quota_metrics.c',
  'quota_service.c',
  'share_sender.c',
  'usage_read.c',
  'usage_service.c',
)
