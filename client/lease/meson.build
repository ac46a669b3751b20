client_sources += files(
  'lease_acquire.c',
  'lease_attrs.c',
  'lease_changes.c',
  'lease_create.c',
  'lease_defer.c',
  'lease_names.c',
  'lease_spares.c',
  'lease_writeback.c',
  'leased_dirs.c',
  'leases.c',
  'name_filter.c',
)
