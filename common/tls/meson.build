common_sources += files(
  'authority.c',
  'ca_bundle.c',
  'certificate.c',
  'expiry.c',
  'https_pair.c',
  'identity.c',
  'join_token.c',
  'key_request.c',
  'pem_file.c',
  'psk_stream.c',
  'role.c',
  'trust_bootstrap.c',
)
