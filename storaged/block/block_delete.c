#include "storaged/block/block_delete.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/log.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"

/* An active segment without live blocks is replaced if its tombstones, and the
 * pages that they share with erased records, take this much space. */
#define EMPTY_ACTIVE_MAX (1u << 20)

/* Append a tombstone or a removal record to the log. */
static int append_record(struct block_store *store,
                         enum record_type type,
                         const uint8_t *entries,
                         uint32_t length)
{
    struct record record = { .type = type, .length = length };
    struct iovec iov = { .iov_len = length };
    const struct block_payload payload = { &iov, 1, length, record.checksums };
    struct reservation reservation;
    int rc;

    memcpy(&iov.iov_base, &entries, sizeof entries); /* casts away const */
    checksum_compute(entries, length, record.checksums);
    rc = block_store_append(store, &record, &payload, &reservation);
    if (rc == 0) {
        (void)segment_set_complete(&store->set, &reservation, true);
    }
    return rc;
}

static int append_tombstone(struct block_store *store,
                            const struct object_id *objects,
                            size_t n_objects)
{
    uint8_t *ids = malloc(n_objects * OBJECT_ID_SIZE);
    int rc;

    if (ids == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n_objects; i++) {
        object_id_encode(&objects[i], ids + i * OBJECT_ID_SIZE);
    }
    rc = append_record(store, RECORD_TOMBSTONE, ids,
                       (uint32_t)(n_objects * OBJECT_ID_SIZE));
    free(ids);
    return rc;
}

/* End a transaction that has removed `n_blocks` rows, and count them. */
static int end_deletion(struct index_tx *tx,
                        int rc,
                        uint64_t n_blocks,
                        uint64_t *ret_n_blocks)
{
    struct block_store *store = tx->store;

    rc = index_tx_end(tx, rc);
    if (rc == 0) {
        (void)__atomic_add_fetch(&store->counts.deletes, n_blocks,
                                 __ATOMIC_RELAXED);
        worker_wake(&store->flusher.worker);
        *ret_n_blocks = n_blocks;
    }
    return rc;
}

static int remove_rows_locked(struct block_store *store,
                              const struct object_id *objects,
                              size_t n_objects,
                              uint64_t *ret_n_blocks)
{
    uint64_t n_blocks = 0;
    struct index_tx tx;
    int rc = index_tx_begin(store, &tx);

    if (rc < 0) {
        return rc;
    }
    for (size_t i = 0; i < n_objects && rc == 0; i++) {
        uint64_t n;

        rc = index_tx_remove_object(&tx, &objects[i], &n);
        n_blocks += n;
    }
    return end_deletion(&tx, rc, n_blocks, ret_n_blocks);
}

/* Append the tombstone and remove the rows under one hold of the index lock. A
 * transaction in between could advance `covered` past the tombstone, and
 * recovery would then skip it. `*ret_is_full` is set if the disk had no space
 * for the tombstone. */
static int delete_locked(struct block_store *store,
                         const struct object_id *objects,
                         size_t n_objects,
                         bool *ret_is_full,
                         uint64_t *ret_n_blocks)
{
    int rc = append_tombstone(store, objects, n_objects);

    *ret_is_full = rc == -ENOSPC;
    return rc == 0 || *ret_is_full
               ? remove_rows_locked(store, objects, n_objects, ret_n_blocks)
               : rc;
}

/* On a full disk the blocks are erased first, to make space for the tombstone.
 * If that is not enough, only the erased headers and the index record the
 * deletion. */
int block_store_delete_objects(struct block_store *store,
                               const struct object_id *objects,
                               size_t n_objects,
                               uint64_t *ret_n_blocks)
{
    bool is_full;
    int rc;

    *ret_n_blocks = 0;
    if (n_objects > BLOCK_STORE_DELETE_MAX) {
        return -EINVAL;
    }
    if (n_objects == 0) {
        return 0;
    }
    if (block_store_has_failed(store)) {
        return -EIO;
    }
    (void)pthread_mutex_lock(&store->index_lock);
    rc = delete_locked(store, objects, n_objects, &is_full, ret_n_blocks);
    (void)pthread_mutex_unlock(&store->index_lock);
    if (rc == 0 && is_full) {
        rc = append_tombstone(store, objects, n_objects);
        rc = rc == -ENOSPC ? 0 : rc;
    }
    return rc < 0 ? rc : block_delete_empty_segments(store);
}

/* ---------------------------------------------------------- single blocks */

/* Log the places of the blocks, except those whose segment no longer exists. */
static int append_removal(struct index_tx *tx,
                          const struct block_info *blocks,
                          size_t n)
{
    uint8_t *entries = malloc(n * RECORD_REMOVAL_SIZE);
    uint32_t length = 0;
    int rc = 0;

    if (entries == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        const struct segment *segment =
            segment_set_find(&tx->store->set, place_segment(blocks[i].place));

        if (segment != NULL) {
            const struct record_removal removal = { segment->salt,
                                                    blocks[i].place };

            record_removal_encode(&removal, entries + length);
            length += RECORD_REMOVAL_SIZE;
        }
    }
    if (length > 0) {
        rc = append_record(tx->store, RECORD_REMOVAL, entries, length);
    }
    free(entries);
    return rc;
}

/* The transaction begins before the removal record is appended, so `covered`
 * cannot pass the record before it is applied. On a full disk only the erased
 * headers and the index record the deletion. */
static int delete_blocks_locked(struct block_store *store,
                                const struct block_info *blocks,
                                size_t n,
                                uint64_t *ret_n_blocks)
{
    uint64_t n_blocks = 0;
    struct index_tx tx;
    int rc = index_tx_begin(store, &tx);

    if (rc < 0) {
        return rc;
    }
    rc = append_removal(&tx, blocks, n);
    rc = rc == -ENOSPC ? 0 : rc;
    for (size_t i = 0; i < n && rc == 0; i++) {
        bool found = false;

        rc = index_tx_remove_place(&tx, blocks[i].place, &found);
        n_blocks += found;
    }
    return end_deletion(&tx, rc, n_blocks, ret_n_blocks);
}

int block_store_delete_blocks(struct block_store *store,
                              const struct block_info *blocks,
                              size_t n,
                              uint64_t *ret_n_blocks)
{
    int rc;

    *ret_n_blocks = 0;
    if (n > BLOCK_STORE_DELETE_MAX) {
        return -EINVAL;
    }
    if (n == 0) {
        return 0;
    }
    if (block_store_has_failed(store)) {
        return -EIO;
    }
    (void)pthread_mutex_lock(&store->index_lock);
    rc = delete_blocks_locked(store, blocks, n, ret_n_blocks);
    (void)pthread_mutex_unlock(&store->index_lock);
    return rc < 0 ? rc : block_delete_empty_segments(store);
}

int block_store_delete_surplus(struct block_store *store,
                               const struct block_info *blocks,
                               size_t n,
                               bool (*is_allowed)(void *context),
                               void *context,
                               uint64_t *ret_n_blocks)
{
    int rc = -EAGAIN;

    *ret_n_blocks = 0;
    (void)pthread_rwlock_wrlock(&store->placement_lock);
    if (is_allowed(context)) {
        rc = block_store_delete_blocks(store, blocks, n, ret_n_blocks);
    }
    (void)pthread_rwlock_unlock(&store->placement_lock);
    return rc;
}

void block_store_lock_placement(struct block_store *store)
{
    (void)pthread_rwlock_rdlock(&store->placement_lock);
}

void block_store_unlock_placement(struct block_store *store)
{
    (void)pthread_rwlock_unlock(&store->placement_lock);
}

/* --------------------------------------------------------- empty segments */

/* Seal the last segment if it is empty and wastes space. Returns whether any
 * segment may be empty and sealed. */
static bool has_empty_locked(struct block_store *store)
{
    struct segment *last = segment_set_find(
        &store->set, place_segment(segment_set_end_place(&store->set)));

    if (last != NULL && last->n_live == 0 &&
        pending_count(&store->pending) == 0 &&
        segment_set_measure(&store->set, last) >= EMPTY_ACTIVE_MAX) {
        segment_set_seal(&store->set, last);
        return true;
    }
    return !TAILQ_EMPTY(&store->reclaim.to_unlink);
}

/* Drop the empty, fully covered segments from the index, then unlink them. */
static int remove_empty_locked(struct block_store *store)
{
    struct segment **empty = NULL;
    size_t n_empty = 0;
    struct index_tx tx;
    int rc = index_tx_begin(store, &tx);

    if (rc < 0) {
        return rc;
    }
    for (struct segment *segment = TAILQ_FIRST(&store->reclaim.to_unlink);
         segment != NULL && rc == 0;
         segment = TAILQ_NEXT(segment, reclaim_link)) {
        if (segment->delta_live != 0 ||
            segment->covered != segment->completed) {
            continue;
        }
        rc = ARRAY_GROW(&empty, n_empty);
        if (rc == 0) {
            empty[n_empty++] = segment;
            rc = block_store_index_result(
                store,
                block_index_remove_segment(store->index, segment->number));
        }
    }
    rc = index_tx_end(&tx, rc);
    for (size_t i = 0; i < n_empty && rc == 0; i++) {
        log_debug("removing an empty segment segment=%" PRIx64,
                  empty[i]->number);
        reclaim_queue_set(&store->reclaim, empty[i], RECLAIM_NONE);
        rc = segment_set_remove(&store->set, empty[i]);
        if (rc < 0) {
            reclaim_queue_set(&store->reclaim, empty[i], RECLAIM_UNLINK);
        }
    }
    free(empty);
    return rc;
}

int block_delete_empty_segments(struct block_store *store)
{
    bool found;
    int rc;

    (void)pthread_mutex_lock(&store->index_lock);
    found = has_empty_locked(store);
    (void)pthread_mutex_unlock(&store->index_lock);
    if (!found) {
        return 0;
    }
    rc = block_store_sync(store);
    if (rc == 0) {
        rc = index_tx_flush(store);
    }
    if (rc < 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&store->index_lock);
    rc = block_store_index_result(store, block_index_sync(store->index));
    if (rc == 0) {
        rc = remove_empty_locked(store);
    }
    (void)pthread_mutex_unlock(&store->index_lock);
    return rc == -EAGAIN ? 0 : rc;
}
