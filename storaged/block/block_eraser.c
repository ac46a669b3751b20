#include "storaged/block/block_eraser.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/block/block_check.h"
#include "storaged/block/block_index_dead.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"

/* Limits of one step. Zeroing part of a page counts as a seek unless another
 * such page is within NEAR_SIZE. */
constexpr unsigned STEP_RANGES = 1024;
constexpr unsigned STEP_SEGMENTS = 16;
constexpr unsigned STEP_SEEKS = 16;
constexpr int STEP_MS = 100;
constexpr unsigned NEAR_SIZE = 256u << 10;

constexpr int RETRY_MS = 5000;
constexpr int STOP_MS = 3000;

/* An active segment without live blocks is replaced if its tombstones, and the
 * pages that they share with erased records, take this much space. */
constexpr unsigned EMPTY_ACTIVE_MAX = 1u << 20;

struct batch {
    struct dead_range ranges[STEP_RANGES]; /* in the order of their places */
    size_t n_ranges;
    /* Their segments, with descriptors of their own (owned, or -1). A sync of
     * the set's descriptor could consume the error that a client's sync must
     * report. */
    struct segment files[STEP_SEGMENTS];
    size_t n_files;
    bool needs_log_sync;
};

/* ------------------------------------------------------------- dead ranges */

/* Returns false if the batch has no room for the range's segment. */
static bool add_range_locked(struct block_store *store,
                             struct batch *batch,
                             const struct dead_range *range)
{
    uint64_t number = place_segment(range->place);

    if (batch->n_files == 0 ||
        batch->files[batch->n_files - 1].number != number) {
        const struct segment *segment = segment_set_find(&store->set, number);

        if (batch->n_files == STEP_SEGMENTS) {
            return false;
        }
        batch->files[batch->n_files++] =
            (struct segment){ .number = number,
                              .salt = segment != nullptr ? segment->salt : 0,
                              .fd = -1 };
    }
    batch->ranges[batch->n_ranges++] = *range;
    return true;
}

/* Only reads the index, so that it works on a full disk. */
static int plan(struct block_store *store, struct batch *batch)
{
    struct dead_range range = { 0 };
    uint64_t near_end = 0;
    unsigned n_seeks = 0;
    int rc = 0;

    LOCK_GUARD(&store->index_lock);
    while (rc == 0 && batch->n_ranges < STEP_RANGES && n_seeks < STEP_SEEKS) {
        rc = block_index_next_dead(store->index, range.place + 1, &range);
        if (rc != 0 || range.place == 0 ||
            !add_range_locked(store, batch, &range)) {
            break;
        }
        if (range.work != DEAD_PUNCH && dead_range_end(&range) > near_end) {
            near_end = dead_range_end(&range) + NEAR_SIZE / RECORD_ALIGN;
            n_seeks++;
        }
        rc = block_index_check_dead(store->index, &range);
    }
    batch->needs_log_sync = !store->eraser.is_log_synced;
    store->eraser.is_log_synced = true;
    return block_store_index_result(store, rc);
}

static int erase_range(struct block_store *store,
                       struct segment *file,
                       const struct dead_range *range)
{
    int rc;

    if (file->fd < 0) {
        char name[SEGMENT_NAME_SIZE];

        segment_name(file->number, file->salt, name);
        file->fd = openat(store->set.dir_fd, name, O_RDWR | O_CLOEXEC);
    }
    if (file->fd < 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    rc = dead_range_erase(store->disk, file, range);
    if (rc == -EBADMSG) {
        block_check_sector(store, range->place);
        block_check_sector(store, dead_range_end(range) - 1);
        return 0;
    }
    return rc;
}

/* Erase ranges until the time is up, and drop the others from the batch. */
static int erase_ranges(struct block_store *store, struct batch *batch)
{
    int64_t until_ms = clock_mono_ms() + STEP_MS;
    struct segment *file = batch->files;
    size_t n = 0;
    int rc;

    erase_tracker_begin(&store->erase_tracker, nullptr, 0);
    do {
        file += file->number != place_segment(batch->ranges[n].place);
        rc = erase_range(store, file, &batch->ranges[n++]);
    } while (rc == 0 && n < batch->n_ranges && clock_mono_ms() < until_ms);
    erase_tracker_end(&store->erase_tracker);
    batch->n_ranges = n;
    if (rc == -EIO) {
        block_store_fail(store, "erase", rc);
    }
    return rc;
}

static int sync_and_close(struct block_store *store, const struct segment *file)
{
    int rc;

    if (file->fd < 0) {
        return 0;
    }
    rc = store->disk->sync(store->disk, file->fd);
    (void)close(file->fd);
    segment_set_remeasure(&store->set, file->number);
    if (rc != 0) {
        block_store_fail(store, "sync", rc);
        return -EIO;
    }
    return 0;
}

static int mark_erased(struct block_store *store, const struct batch *batch)
{
    struct index_tx tx;
    int rc;

    LOCK_GUARD(&store->index_lock);
    rc = index_tx_begin(store, &tx);
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < batch->n_ranges && rc == 0; i++) {
        rc = block_index_mark_erased(store->index, &batch->ranges[i]);
    }
    return index_tx_end(&tx, block_store_index_result(store, rc));
}

static int erase_batch(struct block_store *store, struct batch *batch)
{
    int rc = batch->needs_log_sync ? block_store_sync(store) : 0;

    if (rc == 0) {
        rc = erase_ranges(store, batch);
    }
    for (size_t i = 0; i < batch->n_files; i++) {
        int sync_rc = sync_and_close(store, &batch->files[i]);

        rc = rc != 0 ? rc : sync_rc;
    }
    segment_set_trim_active(&store->set);
    return rc == 0 ? mark_erased(store, batch) : rc;
}

/* ---------------------------------------------------------- empty segments */

/* Seal the last segment if it is empty and wastes space. Returns whether any
 * segment may be empty and sealed. */
static bool has_empty(struct block_store *store)
{
    struct segment *last;

    LOCK_GUARD(&store->index_lock);
    last = segment_set_find(&store->set,
                            place_segment(segment_set_end_place(&store->set)));
    if (last != nullptr && last->n_live == 0 && !store->is_moving &&
        pending_count(&store->pending) == 0 &&
        segment_set_measure(&store->set, last) >= EMPTY_ACTIVE_MAX) {
        segment_set_seal(&store->set, last);
        return true;
    }
    return !TAILQ_EMPTY(&store->reclaim.to_unlink);
}

/* Drop some empty, fully covered segments from the index, unless a range awaits
 * erasure. Errors: also -EAGAIN a reader keeps the index from being synced */
static int drop_empty(struct block_store *store,
                      struct segment *ret_empty[STEP_SEGMENTS],
                      size_t *ret_n)
{
    struct dead_range range;
    struct index_tx tx;
    int rc;

    LOCK_GUARD(&store->index_lock);
    *ret_n = 0;
    rc = block_index_next_dead(store->index, 0, &range);
    if (rc != 0 || range.place != 0) {
        return block_store_index_result(store, rc);
    }
    rc = block_store_index_result(store, block_index_sync(store->index));
    if (rc == 0) {
        rc = index_tx_begin(store, &tx);
    }
    if (rc != 0) {
        return rc;
    }
    for (struct segment *segment = TAILQ_FIRST(&store->reclaim.to_unlink);
         segment != nullptr && rc == 0 && *ret_n < STEP_SEGMENTS;
         segment = TAILQ_NEXT(segment, reclaim_link)) {
        if (segment->delta_live == 0 &&
            segment->covered == segment->completed) {
            ret_empty[(*ret_n)++] = segment;
            rc = block_index_remove_segment(store->index, segment->number);
        }
    }
    return index_tx_end(&tx, block_store_index_result(store, rc));
}

/* A transaction may still refer to the segment, so it stays in use until the
 * index lock has been taken once more. */
static int unlink_segment(struct block_store *store, struct segment *segment)
{
    int rc = segment_set_use(&store->set, segment->number, &segment);

    if (rc != 0) {
        return rc;
    }
    log_debug("removing an empty segment segment=%" PRIx64, segment->number);
    rc = segment_set_remove(&store->set, segment);
    if (rc == 0) {
        LOCK_GUARD(&store->index_lock);
        reclaim_queue_set(&store->reclaim, segment, RECLAIM_NONE);
    }
    segment_set_release(&store->set, segment);
    return rc;
}

static int remove_empty(struct block_store *store, bool *ret_has_more)
{
    struct segment *empty[STEP_SEGMENTS];
    size_t n = 0;
    int rc = block_store_sync(store);

    if (rc == 0) {
        rc = index_tx_flush(store);
    }
    if (rc == 0) {
        rc = drop_empty(store, empty, &n);
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = unlink_segment(store, empty[i]);
    }
    *ret_has_more = n == STEP_SEGMENTS;
    return rc;
}

/* ------------------------------------------------------------------ the job */

static int reclaim_some(struct block_store *store, bool *ret_has_more)
{
    struct batch batch = { .n_ranges = 0 };
    int rc;

    LOCK_GUARD(&store->eraser.lock);
    rc = block_store_has_failed(store) ? -EIO : plan(store, &batch);
    *ret_has_more = batch.n_ranges > 0;
    if (rc == 0 && batch.n_ranges > 0) {
        rc = erase_batch(store, &batch);
    } else if (rc == 0 && has_empty(store)) {
        rc = remove_empty(store, ret_has_more);
    }
    if (rc != 0) {
        LOCK_GUARD(&store->index_lock);
        store->eraser.is_log_synced = false;
    }
    return rc;
}

static int reclaim_until(struct block_store *store, int64_t until_ms)
{
    bool has_more;
    int rc;

    do {
        rc = reclaim_some(store, &has_more);
    } while (rc == 0 && has_more && clock_mono_ms() < until_ms);
    return rc;
}

int block_store_reclaim(struct block_store *store)
{
    return reclaim_until(store, INT64_MAX);
}

struct disk_turn block_store_wait_to_free(struct block_store *store,
                                          enum disk_work kind)
{
    return space_available(&store->space) < DELETION_URGENT_SIZE
               ? disk_scheduler_begin(&store->scheduler, kind)
               : disk_scheduler_wait(&store->scheduler, kind);
}

/* Returns the delay until the next turn, as a worker_step does. */
static int64_t take_turn(struct block_store *store)
{
    static struct log_limit limit;
    struct disk_turn turn = block_store_wait_to_free(store, DISK_DELETE);
    uint64_t n_dropped;
    bool has_more;
    int rc = reclaim_some(store, &has_more);

    disk_scheduler_end(&turn);
    if (rc == 0 || block_store_has_failed(store)) {
        return rc == 0 && has_more ? 0 : WORKER_NO_TIMER;
    }
    if (rc != -EAGAIN && log_limit_allow(&limit, 60000, &n_dropped)) {
        log_warn("cannot free the space of deleted blocks, retrying error=%s",
                 err_text(rc));
    }
    return RETRY_MS;
}

/* worker_step */
static int64_t step(void *context)
{
    struct block_store *store = context;
    int64_t left_ms =
        deletion_window_left_ms(&store->deletions, clock_mono_ms());

    return left_ms > 0 ? left_ms : take_turn(store);
}

int block_eraser_start(struct block_store *store)
{
    return worker_start_shared(&store->eraser.worker, "block-erase", step,
                               store, 0);
}

void block_eraser_stop(struct block_store *store)
{
    worker_stop(&store->eraser.worker);
    (void)reclaim_until(store, clock_mono_ms() + STOP_MS);
}
