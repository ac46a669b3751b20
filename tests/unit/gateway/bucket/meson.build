unit_tests += {
  'gateway/bucket/test_bucket_name.c': [],
  'gateway/bucket/test_key_page.c': [],
}
wrapped += {
  'key_page': ['fs_whole_list', 'fs_listing_clear', 'fs_whole_lookup', 'fs_whole_stat',
               'fs_info_clear', 'fs_whole_find_directory', 'fs_whole_list_ahead'],
}
