fusefs_sources += files(
  'sleep_gate.c',
  'sleep_hold.c',
  'sleep_notice.c',
  'sleep_watch.c',
)
