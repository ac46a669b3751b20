client_sources += files(
  'lease_ahead.c',
  'lease_attrs.c',
  'lease_changes.c',
  'lease_create.c',
  'lease_defer.c',
  'lease_names.c',
  'lease_policy.c',
  'lease_release.c',
  'lease_table.c',
  'lease_take.c',
  'lease_writeback.c',
  'leases.c',
)
