/* Lets a reader distinguish an erasure from damage. Thread-safe.
 *
 * A record can be erased while it is being read. On a full disk that even
 * precedes the commit (index_tx.h), so the index briefly lists blocks whose
 * bytes are zeros. */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "storaged/block/block_index.h"

struct erase_tracker {
    uint64_t generation;    /* atomic: odd while records are being erased */
    pthread_mutex_t lock;   /* guards what follows */
    struct index_row *rows; /* owned: sorted by place */
    size_t n_rows;
};

void erase_tracker_init(struct erase_tracker *erase_tracker);
void erase_tracker_close(struct erase_tracker *erase_tracker);

/* Call before and after erasing; the caller holds the eraser's lock. `rows` are
 * those that the index still lists, sorted by place. Takes ownership of them,
 * and lists them until the next erase_tracker_begin(). */
void erase_tracker_begin(struct erase_tracker *erase_tracker,
                         struct index_row *rows,
                         size_t n);
void erase_tracker_end(struct erase_tracker *erase_tracker);

/* Whether the latest erasure includes `place`. */
bool erase_tracker_contains(struct erase_tracker *erase_tracker,
                            uint64_t place);

/* A value for erase_tracker_has_changed(). Takes no lock. */
uint64_t erase_tracker_generation(const struct erase_tracker *erase_tracker);

/* Whether anything may have been erased since erase_tracker_generation()
 * returned `generation`. Takes no lock. */
bool erase_tracker_has_changed(const struct erase_tracker *erase_tracker,
                               uint64_t generation);
