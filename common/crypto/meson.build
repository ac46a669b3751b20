common_sources += files(
  'access_key.c',
  'aead.c',
  'cipher.c',
  'digest.c',
  'inline_cipher.c',
  'key_file.c',
  'key_ring.c',
  'sealed_master.c',
)
