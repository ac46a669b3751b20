/* One transaction on the index of a store. The caller holds the index lock.
 *
 * A transaction first inserts the pending rows, so that it sees all blocks. It
 * tracks the live blocks of each segment. At its end it lists the records that
 * it has deleted for the eraser (block_eraser.h).
 *
 * It waits for the segments' disk in two rare cases: the commit that replaces a
 * damaged block follows a sync of the new copy, and a disk without room for the
 * commit needs `erases_first`. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/block/block_index.h"
#include "storaged/block/segment/segment.h"

struct block_store;

struct index_tx {
    struct block_store *store; /* borrowed */
    /* borrowed: the changing segments (segment_set.h), and those whose rows the
     * transaction has changed */
    struct segment_chain segments;
    struct index_row *pending; /* owned: rows that are inserted */
    size_t n_pending;
    struct index_row *dead; /* owned: places to erase */
    size_t n_dead;
    bool needs_sync; /* a pending row has replaced another */
    /* Erase before the commit. Until then, readers distinguish erased places
     * from damage with erase_tracker.h. Set by a caller that holds the eraser's
     * lock. */
    bool erases_first;
};

/* Errors of all index_tx functions: -EIO, -ENOSPC, -ENOMEM. Once
 * index_tx_begin() has succeeded, the caller must call index_tx_end(). */
MUST_CHECK int index_tx_begin(struct block_store *store, struct index_tx *tx);

/* Commit if `rc` is 0 and return the result. Otherwise roll back and return
 * `rc`. */
MUST_CHECK int index_tx_end(struct index_tx *tx, int rc);

/* Insert a row. An existing row with the same key is deleted. */
MUST_CHECK int index_tx_insert(struct index_tx *tx,
                               const struct index_row *row);

/* Replace the row at `place` by that of a synced copy. If it has been deleted
 * or replaced, the copy is erased. */
MUST_CHECK int index_tx_move(struct index_tx *tx,
                             uint64_t place,
                             const struct index_row *copy);

/* Remove all rows of an object. */
MUST_CHECK int index_tx_remove_object(struct index_tx *tx,
                                      const struct object_id *object,
                                      uint64_t *ret_n_blocks);

/* Remove the row at `place`, if any. `*ret_found` reports whether there was
 * one; `ret_found` may be NULL. */
MUST_CHECK int index_tx_remove_place(struct index_tx *tx,
                                     uint64_t place,
                                     bool *ret_found);

/* Remove the rows and dead ranges of a segment from `offset` on, without
 * erasing. */
MUST_CHECK int index_tx_remove_tail(struct index_tx *tx,
                                    struct segment *segment,
                                    uint32_t offset);

/* Run a transaction that only inserts the pending rows. Takes the index
 * lock. */
int index_tx_flush(struct block_store *store);
