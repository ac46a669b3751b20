storaged_sources += files(
  'bad_sector.c',
  'clock_keeper.c',
  'conf_watch.c',
  'data_dir.c',
  'data_keys.c',
  'disk_probe.c',
  'map_tracker.c',
  'meta_dir.c',
  'sector_count.c',
  'space.c',
  'state_file.c',
  'superblock.c',
)
