/* The places that the latest deleting transaction has erased. Thread-safe.
 *
 * A transaction erases dead records before it commits (index_tx.h), so the
 * index briefly lists blocks whose bytes are zeros. A reader whose read has
 * failed uses this module to distinguish that from damage. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "storaged/block/block_index.h"

struct erasure {
    uint64_t generation;    /* atomic: odd while records are being erased */
    pthread_mutex_t lock;   /* guards what follows */
    struct index_row *rows; /* owned: sorted by place */
    size_t n_rows;
};

void erasure_init(struct erasure *erasure);
void erasure_close(struct erasure *erasure);

/* Call before and after erasing `rows`, which are sorted by place; the caller
 * holds the index lock. Takes ownership of `rows`, which stay valid and listed
 * until the next erasure_begin(). */
void erasure_begin(struct erasure *erasure, struct index_row *rows, size_t n);
void erasure_end(struct erasure *erasure);

/* Whether the latest erasure includes `place`. */
bool erasure_has(struct erasure *erasure, uint64_t place);

/* A value for erasure_has_run(). Takes no lock. */
uint64_t erasure_generation(const struct erasure *erasure);

/* Whether anything may have been erased since erasure_generation() returned
 * `generation`. Takes no lock. */
bool erasure_has_run(const struct erasure *erasure, uint64_t generation);
