foreach f : ['block_store', 'block_delete', 'block_get', 'block_held', 'block_put', 'block_index', 'block_index_read', 'block_check', 'block_compact', 'block_service', 'restore_service', 'disk',
             'block_files', 'erasure', 'group_sync', 'index_tx', 'index_keeper', 'pending', 'record', 'recovery', 'row_cache',
             'segment', 'segment_set', 'space', 'work_queue']
  if fs.exists(f + '.c')
    storaged_sources += files(f + '.c')
  endif
endforeach
