storaged_sources += files(
  'feed_names.c',
  'feed_page.c',
  'feed_service.c',
)
