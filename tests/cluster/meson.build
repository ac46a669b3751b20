# Whole nodes, as processes or in one.
test('daemon', executable('test_daemon', 'test_daemon.c', dependencies: [everything, check]),
  env: { 'GABION_STORAGED': storaged_program.full_path() }, depends: storaged_program,
  suite: 'cluster', priority: 15, timeout: 120)

# Of tests/mount/failures/isolated.sh.
read_register = executable('read_register', 'read_register.c', dependencies: everything)

# Of tests/mount/security/confined.sh and identities.sh.
trespass = executable('trespass', 'trespass.c', dependencies: everything)
expire_identity = executable('expire_identity', 'expire_identity.c', dependencies: everything)
