gateway_sources += files(
  'announce.c',
  'configuration.c',
  'delivery.c',
  'event_rules.c',
  'message.c',
  'notifier.c',
  'open_changes.c',
  'progress.c',
  'subscribers.c',
  'translate.c',
  'webhook.c',
  'webhook_client.c',
)
