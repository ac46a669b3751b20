storaged_sources += files(
  'checker.c',
  'meta_heartbeat.c',
  'meta_judge.c',
  'meta_pause.c',
  'meta_reads.c',
  'meta_room.c',
  'meta_router.c',
  'meta_service.c',
  'meta_submit.c',
  'recall.c',
  'share_service.c',
)
