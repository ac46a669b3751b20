storaged_sources += files(
  'block_source.c',
  'extract.c',
  'extract_keys.c',
  'file_copy.c',
  'file_data.c',
  'ino_paths.c',
  'shard_copies.c',
  'source_io.c',
  'tree_copy.c',
)
