client_sources += files(
  'lease_changes.c',
  'lease_keeper.c',
  'lease_spares.c',
  'lease_writeback.c',
  'leases.c',
  'own_dirs.c',
)
