unit_tests += {
  'gateway/store/test_prefix_load.c': [],
  'gateway/store/test_store.c': ['unit/gateway/store/fake_whole.c'],
  'gateway/store/test_store_formats.c': [],
}
