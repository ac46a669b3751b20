gateway_sources += files(
  'address.c',
  'date.c',
  'encoding.c',
  'error.c',
  'operation.c',
  'reply.c',
  'request.c',
  'route.c',
  'unimplemented.c',
  'xml_reader.c',
  'xml_schema.c',
  'xml_writer.c',
)
