transfer_sources += files(
  'carry_access.c',
  'carry_identities.c',
  'carry_locks.c',
  'carry_revoked.c',
  'carry_rules.c',
  'carry_users.c',
)
