unit_tests += {
  'gateway/test_gateway_memory.c': [],
  'gateway/test_gateway_options.c': [],
  'gateway/events/test_event_formats.c': [],
  'gateway/http/test_arena.c': [],
  'gateway/http/test_http_server.c': [],
  'gateway/protocol/test_route.c': [],
  'gateway/protocol/test_text_formats.c': [],
  'gateway/protocol/test_xml.c': [],
}
subdir('auth')
subdir('store')
subdir('access')
subdir('object')
subdir('bucket')
subdir('multipart')
