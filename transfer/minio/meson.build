transfer_sources += files(
  'conversion.c',
  'convert_blind_spots.c',
  'convert_buckets.c',
  'convert_command.c',
  'convert_condition.c',
  'convert_policy.c',
  'convert_users.c',
  'export.c',
)
