common_sources += files(
  'express_budget.c',
  'express_connection.c',
  'express_dial.c',
  'express_local.c',
  'express_pacing.c',
  'express_pool.c',
  'express_server.c',
  'express_wire.c',
)
