/* The background job that returns the space of dead records: it erases the
 * ranges that the index lists (block_index_dead.h), and then unlinks the
 * segments without live blocks.
 *
 * The order is: sync the log, erase, sync the erasures, record that in the
 * index. A power failure can keep the holes and lose the commit that deleted
 * the rows. Recovery then finds the deletion, or the new copy of the block, in
 * the log above the offset that the index covers, and repeats the commit.
 * Tombstones remain until their segment is removed, which therefore waits until
 * all erasures and the index are durable. */
#pragma once

#include <pthread.h>

#include "common/err.h"
#include "common/thread/worker.h"

struct block_store;

struct block_eraser {
    struct worker worker;
    pthread_mutex_t lock; /* held by the one thread that erases */
    /* the log was synced after the last range was added. Guard: the index
     * lock */
    bool is_log_synced;
};

/* Errors: -EAGAIN no thread could be created. */
MUST_CHECK int block_eraser_start(struct block_store *store);

/* Stop the job, and spend up to a few seconds on its remaining work. */
void block_eraser_stop(struct block_store *store);
