storaged_sources += files(
  'checker.c',
  'meta_heartbeat.c',
  'meta_mounts.c',
  'meta_verdict.c',
  'meta_pause.c',
  'meta_reads.c',
  'meta_space.c',
  'meta_router.c',
  'meta_service.c',
  'meta_submit.c',
  'recall.c',
  'lease_service.c',
)
