common_sources += files(
  'cipher.c',
  'inline_cipher.c',
  'key_file.c',
  'key_ring.c',
)
