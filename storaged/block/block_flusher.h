/* The background thread of a block store. It moves pending rows to the index in
 * batches, starts kernel writeback during streaming puts, and syncs data that
 * no client has synced, so that a restart has little to scan. After deletions
 * it shrinks the index. It also saves what is set aside. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/thread/worker.h"

struct block_store;

/* Zero-initialize it. Stop it with worker_stop(). */
struct block_flusher {
    struct worker worker;
    int64_t flush_ms;   /* earliest time to index a small batch of rows */
    uint64_t n_deletes; /* blocks deleted when it last shrank the index */
    int64_t shrink_ms;  /* when to shrink it next; 0: it needs no shrinking */
    int64_t aside_ms;   /* the earliest time of a sync for what is set aside */
    bool has_aside_grown; /* since the last such sync */
};

/* Errors: -EAGAIN no thread could be created. */
MUST_CHECK int block_flusher_start(struct block_store *store);

/* Report a completed put: `n_rows` rows are waiting for the index, and
 * `needs_writeback` is from segment_set_complete(). Cheap and thread-safe. */
void block_flusher_notify(struct block_store *store,
                          size_t n_rows,
                          bool needs_writeback);
