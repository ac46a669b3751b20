/* Blocks that are being put, or are stored but not yet in the index.
 *
 * This table serves lookups until the index has the block, and serializes puts
 * of the same key. Thread-safe. */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/hash_table.h"
#include "common/object_id.h"
#include "storaged/block/block_index.h"

struct pending {
    pthread_mutex_t lock;      /* guards everything */
    pthread_cond_t released;   /* a claim has ended */
    size_t n_rows;             /* entries with a place */
    struct hash_table entries; /* owned: by key */
};

void pending_init(struct pending *pending);
void pending_close(struct pending *pending);

/* Begin a put of `key`, first waiting for any other put of that key to end. If
 * the key is stored but not yet indexed, `*ret_row` is its row; otherwise the
 * place of `*ret_row` is 0.
 * Errors: -ENOMEM */
MUST_CHECK int pending_claim(struct pending *pending,
                             const struct block_key *key,
                             struct index_row *ret_row);

/* End a put. `row` is the key's new location, or NULL if nothing has changed.
 * Returns the number of rows waiting for the index. */
size_t pending_release(struct pending *pending,
                       const struct block_key *key,
                       const struct index_row *row);

/* Look up where `key` is stored.
 * Errors: -ENOENT it is not pending; the caller should query the index. */
MUST_CHECK int pending_find(struct pending *pending,
                            const struct block_key *key,
                            struct index_row *ret_row);

/* Return the number of rows waiting for the index. */
size_t pending_count(struct pending *pending);

/* Record that the index has a row of this claimed key. */
void pending_mark_indexed(struct pending *pending, const struct block_key *key);

/* Add the number and the lengths of the blocks that the index lacks. */
void pending_add_totals(struct pending *pending, uint64_t *n, uint64_t *bytes);

/* Return all rows waiting for the index, sorted by place. They stay pending
 * until pending_drop(). The caller frees `*ret_rows`, which is NULL if there
 * are none.
 * Errors: -ENOMEM */
MUST_CHECK int pending_rows(struct pending *pending,
                            struct index_row **ret_rows,
                            size_t *ret_n);

/* Remove rows that are now in the index. */
void pending_drop(struct pending *pending,
                  const struct index_row *rows,
                  size_t n_rows);
