transfer_sources += files(
  'mirror_compare.c',
  'mirror_freeze.c',
  'mirror_plan.c',
  'mirror_pull.c',
  'mirror_schedules.c',
  'mirror_service.c',
  'site.c',
  'site_rules.c',
)
