/* Deletion: log it, remove the rows, sync the log. The eraser then returns the
 * space (block_eraser.h). */
#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"

/* Either objects or single blocks. */
struct deletion {
    const struct object_id *objects; /* borrowed, or NULL */
    const struct block_info *blocks; /* borrowed, or NULL */
    size_t n;
};

/* Encode the entries of a tombstone or a removal, and return their size. Blocks
 * whose segment no longer exists need no entry. */
static uint32_t encode(struct block_store *store,
                       const struct deletion *deletion,
                       uint8_t *ret_entries)
{
    uint32_t length = 0;

    if (deletion->objects != nullptr) {
        for (size_t i = 0; i < deletion->n; i++, length += OBJECT_ID_SIZE) {
            object_id_encode(&deletion->objects[i], ret_entries + length);
        }
        return length;
    }
    assert(deletion->blocks != nullptr || deletion->n == 0);
    LOCK_GUARD(&store->index_lock);
    for (size_t i = 0; i < deletion->n; i++) {
        uint64_t place = deletion->blocks[i].place;
        const struct segment *segment =
            segment_set_find(&store->set, place_segment(place));

        if (segment != nullptr) {
            const struct record_removal removal = { segment->salt, place };

            record_removal_encode(&removal, ret_entries + length);
            length += RECORD_REMOVAL_SIZE;
        }
    }
    return length;
}

static_assert(OBJECT_ID_SIZE == RECORD_REMOVAL_SIZE, "entries of one size");

/* Errors: -ENOENT there is nothing to log; those of block_store_append() */
static int append(struct block_store *store,
                  const struct deletion *deletion,
                  struct reservation *ret_reservation)
{
    struct record record = { .type = deletion->objects != nullptr
                                         ? RECORD_TOMBSTONE
                                         : RECORD_REMOVAL };
    uint8_t *entries = malloc(deletion->n * OBJECT_ID_SIZE);
    int rc = -ENOENT;

    if (entries == nullptr) {
        return -ENOMEM;
    }
    record.length = encode(store, deletion, entries);
    if (record.length > 0) {
        const struct iovec iov = { entries, record.length };
        const struct block_payload payload = { &iov, 1, record.length,
                                               record.checksums, 0 };

        checksum_compute(entries, record.length, record.checksums);
        rc = block_store_append(store, &record, &payload, ret_reservation);
    }
    free(entries);
    return rc;
}

static int remove_rows_locked(struct block_store *store,
                              const struct deletion *deletion,
                              bool is_full,
                              uint64_t *ret_n_blocks)
{
    uint64_t n_blocks = 0;
    struct index_tx tx;
    int rc = index_tx_begin(store, &tx);

    if (rc < 0) {
        return rc;
    }
    assert(deletion->objects != nullptr || deletion->blocks != nullptr ||
           deletion->n == 0);
    tx.erases_first = is_full;
    for (size_t i = 0; i < deletion->n && rc == 0; i++) {
        bool found = false;
        uint64_t n = 0;

        rc =
            deletion->objects != nullptr
                ? index_tx_remove_object(&tx, &deletion->objects[i], &n)
                : index_tx_remove_place(&tx, deletion->blocks[i].place, &found);
        n_blocks += n + found;
    }
    rc = index_tx_end(&tx, rc);
    if (rc == 0) {
        (void)__atomic_add_fetch(&store->counts.deletes, n_blocks,
                                 __ATOMIC_RELAXED);
        worker_wake(&store->flusher.worker);
        worker_wake(&store->eraser.worker);
        *ret_n_blocks = n_blocks;
    }
    return rc;
}

/* The record is completed and the rows are removed under one hold of the index
 * lock. A transaction in between could advance `covered` past the record, and
 * recovery would then skip it. */
static int log_and_remove(struct block_store *store,
                          const struct deletion *deletion,
                          bool is_full,
                          uint64_t *ret_n_blocks)
{
    struct reservation reservation;
    int rc = append(store, deletion, &reservation);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    LOCK_GUARD(&store->index_lock);
    (void)segment_set_complete(&store->set, &reservation, true);
    return remove_rows_locked(store, deletion, is_full, ret_n_blocks);
}

/* If not even the record fits, the blocks are erased to make space for it. If
 * that is not enough, only the erased headers and the index record the
 * deletion. */
static int delete_on_full_disk(struct block_store *store,
                               const struct deletion *deletion,
                               uint64_t *ret_n_blocks)
{
    struct reservation reservation;
    int rc;

    LOCK_GUARD(&store->eraser.lock);
    rc = log_and_remove(store, deletion, true, ret_n_blocks);
    if (rc != -ENOSPC) {
        return rc;
    }
    (void)pthread_mutex_lock(&store->index_lock);
    rc = remove_rows_locked(store, deletion, true, ret_n_blocks);
    (void)pthread_mutex_unlock(&store->index_lock);
    if (rc == 0 && append(store, deletion, &reservation) == 0) {
        (void)segment_set_complete(&store->set, &reservation, true);
    }
    return rc;
}

static int delete_unsynced(struct block_store *store,
                           const struct deletion *deletion,
                           uint64_t *ret_n_blocks)
{
    int rc;

    *ret_n_blocks = 0;
    if (deletion->n > BLOCK_STORE_DELETE_MAX) {
        return -EINVAL;
    }
    if (deletion->n == 0) {
        return 0;
    }
    if (block_store_has_failed(store)) {
        return -EIO;
    }
    rc = log_and_remove(store, deletion, false, ret_n_blocks);
    return rc == -ENOSPC ? delete_on_full_disk(store, deletion, ret_n_blocks)
                         : rc;
}

/* Make a deletion durable if `rc`, its result, is 0. */
static int end_turn(struct block_store *store,
                    const struct disk_turn *turn,
                    int rc,
                    bool needs_sync)
{
    if (rc == 0 && needs_sync) {
        rc = block_store_sync(store);
    }
    disk_scheduler_end(turn);
    return rc;
}

int block_store_delete_objects(struct block_store *store,
                               const struct object_id *objects,
                               size_t n_objects,
                               uint64_t *ret_n_blocks)
{
    const struct deletion deletion = { .objects = objects, .n = n_objects };
    struct disk_turn turn = block_store_wait_to_free(store, DISK_DELETE);
    int64_t left_ms;
    int rc;

    deleted_objects_note(store, objects, n_objects);
    deletion_window_enter(&store->deletions, clock_mono_ms());
    rc = delete_unsynced(store, &deletion, ret_n_blocks);
    left_ms = deletion_window_left_ms(&store->deletions, clock_mono_ms());
    if (rc != 0 || left_ms == 0) {
        return end_turn(store, &turn, rc, *ret_n_blocks > 0);
    }
    disk_scheduler_end(&turn);
    (void)poll(nullptr, 0, (int)left_ms);
    turn = disk_scheduler_begin(&store->scheduler, DISK_DELETE);

    /* A call that has found no blocks may repeat one that is still waiting. */
    return end_turn(store, &turn, 0, true);
}

int block_store_delete_blocks(struct block_store *store,
                              const struct block_info *blocks,
                              size_t n,
                              uint64_t *ret_n_blocks)
{
    const struct deletion deletion = { .blocks = blocks, .n = n };
    struct disk_turn turn = block_store_wait_to_free(store, DISK_DELETE);
    int rc = delete_unsynced(store, &deletion, ret_n_blocks);

    return end_turn(store, &turn, rc, *ret_n_blocks > 0);
}

int block_store_delete_surplus(struct block_store *store,
                               const struct block_info *blocks,
                               size_t n,
                               bool (*is_allowed)(void *context),
                               void *context,
                               uint64_t *ret_n_blocks)
{
    const struct deletion deletion = { .blocks = blocks, .n = n };
    struct disk_turn turn = block_store_wait_to_free(store, DISK_DELETE);
    int rc = -EAGAIN;

    *ret_n_blocks = 0;
    (void)pthread_rwlock_wrlock(&store->placement_lock);
    if (is_allowed(context)) {
        rc = delete_unsynced(store, &deletion, ret_n_blocks);
    }
    (void)pthread_rwlock_unlock(&store->placement_lock);
    return end_turn(store, &turn, rc, *ret_n_blocks > 0);
}

void block_store_lock_placement(struct block_store *store)
{
    (void)pthread_rwlock_rdlock(&store->placement_lock);
}

void block_store_unlock_placement(struct block_store *store)
{
    (void)pthread_rwlock_unlock(&store->placement_lock);
}
