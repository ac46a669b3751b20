transfer_sources += files(
  'folder_store.c',
  's3_access.c',
  's3_client.c',
  's3_document.c',
  's3_store.c',
  'store.c',
)
