storaged_sources += files(
  'copy_fetch.c',
  'copy_source.c',
  'meta_reply.c',
  'shard.c',
  'shard_apply.c',
  'shard_job.c',
  'shard_purge.c',
  'shard_repair.c',
  'shard_request.c',
  'shard_shrink.c',
  'shard_store.c',
)
