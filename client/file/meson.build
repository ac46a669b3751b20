client_sources += files(
  'file.c',
  'file_change.c',
  'file_fence.c',
  'file_flush.c',
  'file_compact.c',
  'file_layout.c',
  'file_order.c',
  'file_outcome.c',
  'file_read.c',
  'file_store.c',
  'file_write.c',
  'flush_batch.c',
)
