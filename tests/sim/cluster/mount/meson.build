sim_sources += files(
  'dentry.c',
  'device.c',
  'fusefs_calls.c',
  'gateway.c',
  'knode.c',
  'mount.c',
  'orphans.c',
  'program.c',
  'respawn.c',
  'sys_attr.c',
  'sys_data.c',
  'sys_list.c',
  'sys_name.c',
  'sys_open.c',
  'trap.c',
  'walk.c',
)
image_sources += files(
  'image_fusefs.c',
  'image_gateway.c',
  'image_ledger.c',
)
