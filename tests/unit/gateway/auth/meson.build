unit_tests += {
  'gateway/auth/test_auth.c': ['lib/auth_fixture.c'],
  'gateway/auth/test_rate_limiter.c': [],
  'gateway/auth/test_s3_checksum.c': [],
}
