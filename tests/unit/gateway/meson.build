unit_tests += {
  'gateway/test_gateway_memory.c': [],
  'gateway/test_gateway_options.c': [],
  'gateway/events/test_event_formats.c': [],
  'gateway/events/test_event_start.c': ['lib/whole_clients.c', 'lib/node_world.c'],
  'gateway/http/test_arena.c': [],
  'gateway/http/test_http_server.c': [],
  'gateway/protocol/test_route.c': [],
  'gateway/protocol/test_text_formats.c': [],
  'gateway/protocol/test_xml.c': [],
  'gateway/sts/test_issuers.c': [],
}
wrapped += {
  'event_start': ['access_update_bucket', 'fs_open_feed', 'notifier_find', 'notifier_wake',
                  'payload_read_xml', 's3_reply_empty', 'subscribers_load_all', 'webhook_client_new'],
  'issuers': ['clock_cond_wait', 'clock_mono_ms', 'curl_easy_getinfo', 'curl_easy_perform', 'curl_easy_setopt',
              'web_token_compact_keys', 'web_token_verify'],
}
subdir('auth')
subdir('store')
subdir('access')
subdir('object')
subdir('bucket')
subdir('multipart')
