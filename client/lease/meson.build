client_sources += files(
  'lease_changes.c',
  'lease_acquire.c',
  'lease_spares.c',
  'lease_writeback.c',
  'leases.c',
  'leased_dirs.c',
)
