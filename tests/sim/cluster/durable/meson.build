sim_sources += files(
  'blocks.c',
  'databases.c',
  'hooks.c',
  'kept_db.c',
  'names.c',
  'records.c',
  'votes.c',
)
image_sources += files('image_promises.c')
