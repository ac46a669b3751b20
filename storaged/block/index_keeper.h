/* The background thread ("keeper") of a block store. It moves pending rows to
 * the index in batches, starts kernel writeback during streaming puts, and
 * syncs data that no client has synced, so that a restart has little to
 * scan. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

struct block_store;

struct index_keeper {
    pthread_t thread;
    bool started;          /* thread runs */
    pthread_mutex_t lock;  /* guards what follows */
    pthread_cond_t wakeup; /* uses the monotonic clock */
    bool stopping;
    bool kicked; /* work is waiting */
};

/* Initialize without starting the thread. The keeper may be woken before
 * index_keeper_start(). */
void index_keeper_init(struct index_keeper *keeper);

/* Errors: -EAGAIN, -ENOMEM no thread could be created. */
MUST_CHECK int index_keeper_start(struct index_keeper *keeper,
                                  struct block_store *store);

/* Stop the thread, if it runs, and release the keeper's resources. */
void index_keeper_close(struct index_keeper *keeper);

/* Notify the keeper of a completed put: `n_rows` rows are waiting for the
 * index, and `backlog` bytes for writeback. Cheap. */
void index_keeper_note(struct index_keeper *keeper,
                       size_t n_rows,
                       uint32_t backlog);
