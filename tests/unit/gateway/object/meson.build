unit_tests += {
  'gateway/object/test_range.c': [],
}
