common_sources += files(
  'pace_query.c',
  'path_damage.c',
  'path_exam.c',
  'path_fault.c',
  'path_list.c',
  'path_watch.c',
  'raw_call.c',
  'relay.c',
  'wire_probe.c',
)
