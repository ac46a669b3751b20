unit_tests += {
  'gateway/multipart/test_manifest.c': [],
  'gateway/multipart/test_upload_name.c': [],
}
