client_sources += files(
  'whole_acl.c',
  'whole_change.c',
  'whole_charge.c',
  'whole_clone.c',
  'whole_draft.c',
  'whole_list.c',
  'whole_lookup.c',
  'whole_mutex.c',
  'whole_publish.c',
  'whole_reader.c',
  'whole_rules.c',
  'whole_submit.c',
)
