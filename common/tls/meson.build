common_sources += files(
  'authority.c',
  'first_contact.c',
  'identity.c',
  'join_token.c',
  'key_request.c',
  'pem_file.c',
  'role.c',
)
