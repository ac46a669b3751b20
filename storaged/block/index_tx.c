#include "storaged/block/index_tx.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/array.h"
#include "common/log.h"
#include "common/sorted.h"
#include "common/thread/lock_guard.h"
#include "storaged/block/block_index_dead.h"
#include "storaged/block/block_state.h"

static void tx_release(struct index_tx *tx)
{
    for (struct segment *segment = STAILQ_FIRST(&tx->segments);
         segment != nullptr; segment = STAILQ_NEXT(segment, tx_link)) {
        segment->delta_live = 0;
        segment->delta_bytes = 0;
        segment->is_in_tx = false;
    }
    free(tx->pending);
    free(tx->dead);
}

static void tx_abort(struct index_tx *tx)
{
    block_index_rollback(tx->store->index);
    tx_release(tx);
}

/* Keep `covered` below the copies that compaction has yet to index. */
static void exclude_moving(struct index_tx *tx)
{
    for (struct segment *segment = STAILQ_FIRST(&tx->segments);
         segment != nullptr && tx->store->is_moving;
         segment = STAILQ_NEXT(segment, tx_link)) {
        segment->stable = 0;
    }
}

/* The order matters. A put adds its pending row before it completes its
 * reservation, so the rows read after the snapshot include all completed puts.
 */
static int tx_load(struct index_tx *tx)
{
    STAILQ_INIT(&tx->segments);
    segment_set_snapshot(&tx->store->set, &tx->segments);
    exclude_moving(tx);
    return pending_rows(&tx->store->pending, &tx->pending, &tx->n_pending);
}

int index_tx_begin(struct block_store *store, struct index_tx *tx)
{
    int rc;

    *tx = (struct index_tx){ .store = store };
    rc = tx_load(tx);
    if (rc == 0) {
        rc = block_store_index_result(store, block_index_begin(store->index));
    }
    for (size_t i = 0; i < tx->n_pending && rc == 0; i++) {
        rc = index_tx_insert(tx, &tx->pending[i]);
    }
    tx->needs_sync = tx->n_dead > 0;
    if (rc < 0) {
        tx_abort(tx);
    }
    return rc;
}

static void count_row(struct index_tx *tx,
                      const struct index_row *row,
                      int sign)
{
    struct segment *segment =
        segment_set_find(&tx->store->set, place_segment(row->place));

    if (segment == nullptr) {
        return;
    }
    if (!segment->is_in_tx) {
        segment->is_in_tx = true;
        STAILQ_INSERT_TAIL(&tx->segments, segment, tx_link);
    }
    segment->delta_live += sign;
    segment->delta_bytes += sign * (int64_t)row->length;
}

/* Account for a deleted row, and queue its place for erasing. */
static int queue_erase(struct index_tx *tx, const struct index_row *row)
{
    int rc = ARRAY_GROW(&tx->dead, tx->n_dead);

    if (rc == 0) {
        tx->dead[tx->n_dead++] = *row;
        count_row(tx, row, -1);
    }
    return rc;
}

int index_tx_insert(struct index_tx *tx, const struct index_row *row)
{
    struct index_row old;
    int rc = block_store_index_result(
        tx->store, block_index_insert(tx->store->index, row, &old));

    if (rc == 0) {
        count_row(tx, row, 1);
    }
    if (rc == 0 && old.place != 0 && old.place != row->place) {
        rc = queue_erase(tx, &old);
    }
    return rc;
}

int index_tx_move(struct index_tx *tx,
                  uint64_t place,
                  const struct index_row *copy)
{
    bool found;
    int rc = index_tx_remove_place(tx, place, &found);

    if (rc != 0) {
        return rc;
    }
    if (found) {
        return index_tx_insert(tx, copy);
    }
    count_row(tx, copy, 1);
    return queue_erase(tx, copy);
}

int index_tx_remove_object(struct index_tx *tx,
                           const struct object_id *object,
                           uint64_t *ret_n_blocks)
{
    struct index_row *rows = nullptr;
    size_t n = 0;
    int rc = block_store_index_result(
        tx->store,
        block_index_remove_object(tx->store->index, object, &rows, &n));

    for (size_t i = 0; i < n && rc == 0; i++) {
        rc = queue_erase(tx, &rows[i]);
    }
    free(rows);
    *ret_n_blocks = n;
    return rc;
}

int index_tx_remove_place(struct index_tx *tx, uint64_t place, bool *ret_found)
{
    struct index_row row = { .place = 0 };
    int rc = block_store_index_result(
        tx->store, block_index_remove_place(tx->store->index, place, &row));

    if (rc == 0 && row.place != 0) {
        rc = queue_erase(tx, &row);
    }
    if (ret_found != nullptr) {
        *ret_found = row.place != 0;
    }
    return rc;
}

int index_tx_remove_tail(struct index_tx *tx,
                         struct segment *segment,
                         uint32_t offset)
{
    struct block_index *index = tx->store->index;
    uint64_t from = place_make(segment, offset);
    uint64_t end = (segment->number + 1) << PLACE_BITS;
    uint64_t n = 0;
    uint64_t bytes = 0;
    int rc = block_index_count(index, from, end, &n, &bytes);

    if (rc == 0) {
        rc = block_index_remove_range(index, from, end);
    }
    if (rc == 0) {
        rc = block_index_forget_dead(index, from, end);
    }
    segment->delta_live -= (int64_t)n;
    segment->delta_bytes -= (int64_t)bytes;
    return block_store_index_result(tx->store, rc);
}

/* Merge the adjacent dead records from `*at` on, and advance `*at`. */
static struct dead_range take_range(const struct index_tx *tx, size_t *at)
{
    const struct index_row *rows = tx->dead;
    struct dead_range range = dead_range_of(rows[*at].place, rows[*at].length);

    while (++*at < tx->n_dead) {
        struct dead_range next =
            dead_range_of(rows[*at].place, rows[*at].length);

        if (!dead_range_merge(&range, &next)) {
            break;
        }
    }
    return range;
}

static int erase_range(struct block_store *store,
                       const struct dead_range *range)
{
    struct segment *segment;
    int rc = block_store_index_result(
        store, block_index_check_dead(store->index, range));

    if (rc == 0) {
        rc =
            segment_set_use(&store->set, place_segment(range->place), &segment);
    }
    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = dead_range_erase(store->disk, segment, range);
    segment_set_release(&store->set, segment);
    if (rc == -EIO) {
        block_store_fail(store, "erase", rc);
    }
    return rc == -EBADMSG ? 0 : rc;
}

/* The eraser repeats this, and syncs it. */
static int erase_now(struct index_tx *tx)
{
    struct index_row *rows = calloc(tx->n_dead, sizeof *rows);
    int rc = 0;

    if (rows == nullptr) {
        return -ENOMEM;
    }
    memcpy(rows, tx->dead, tx->n_dead * sizeof *rows);
    erase_tracker_begin(&tx->store->erase_tracker, rows, tx->n_dead);
    for (size_t at = 0; at < tx->n_dead && rc == 0;) {
        struct dead_range range = take_range(tx, &at);

        rc = erase_range(tx->store, &range);
    }
    erase_tracker_end(&tx->store->erase_tracker);
    return rc;
}

static int write_dead(struct index_tx *tx)
{
    struct block_store *store = tx->store;
    int rc = tx->needs_sync || tx->erases_first ? block_store_sync(store) : 0;

    SORT(tx->dead, tx->n_dead, index_row_by_place);
    if (rc == 0 && tx->erases_first) {
        rc = erase_now(tx);
    }
    for (size_t at = 0; at < tx->n_dead && rc == 0;) {
        struct dead_range range = take_range(tx, &at);

        rc = block_store_index_result(
            store, block_index_add_dead(store->index, &range));
    }
    return rc;
}

/* After the commit, hide the dead records from readers and have them erased. */
static void apply_dead(struct index_tx *tx)
{
    struct block_store *store = tx->store;

    for (size_t i = 0; i < tx->n_dead; i++) {
        struct index_row cached;

        if (row_cache_find(&store->rows, &tx->dead[i].key, &cached) &&
            cached.place == tx->dead[i].place) {
            cached.place = 0;
            row_cache_put(&store->rows, &cached);
        }
    }
    if (tx->n_dead > 0) {
        store->eraser.is_log_synced = false;
        worker_wake(&store->eraser.worker);
    }
}

/* The counts come from the index, which may be damaged. */
static uint64_t add_signed(uint64_t value, int64_t delta)
{
    if (delta < 0 && value < (uint64_t)-delta) {
        return 0;
    }
    return value + (uint64_t)delta;
}

/* The segment's row as of the end of the transaction. */
static struct index_segment row_of(const struct segment *segment)
{
    struct index_segment row = {
        .number = segment->number,
        .salt = segment->salt,
        .covered = segment->stable > segment->covered ? segment->stable
                                                      : segment->covered,
        .n_live = add_signed(segment->n_live, segment->delta_live),
        .live_bytes = add_signed(segment->live_bytes, segment->delta_bytes),
    };

    if (segment->is_sealed && row.covered == segment->completed) {
        row.final_size = __atomic_load_n(&segment->file_size, __ATOMIC_ACQUIRE);
    }
    return row;
}

static int write_segments(struct index_tx *tx)
{
    int rc = 0;

    for (const struct segment *segment = STAILQ_FIRST(&tx->segments);
         segment != nullptr && rc == 0;
         segment = STAILQ_NEXT(segment, tx_link)) {
        struct index_segment row = row_of(segment);

        if (segment->delta_live != 0 || segment->delta_bytes != 0 ||
            row.covered != segment->covered ||
            row.final_size != segment->final_size) {
            rc = block_index_put_segment(tx->store->index, &row);
        }
    }
    return block_store_index_result(tx->store, rc);
}

/* Move the pending rows into the totals of the store, after the commit. */
static void apply_totals(struct index_tx *tx)
{
    struct block_store *store = tx->store;

    LOCK_GUARD(&store->totals_lock);
    for (const struct segment *segment = STAILQ_FIRST(&tx->segments);
         segment != nullptr; segment = STAILQ_NEXT(segment, tx_link)) {
        struct index_segment row = row_of(segment);

        store->n_blocks += row.n_live - segment->n_live;
        store->block_bytes += row.live_bytes - segment->live_bytes;
    }
    pending_drop(&store->pending, tx->pending, tx->n_pending);
}

/* Update a segment after the commit. */
static void apply_segment(struct block_store *store, struct segment *segment)
{
    struct index_segment row = row_of(segment);

    if (segment->is_sealed && row.n_live == 0 &&
        row.covered == segment->completed &&
        (segment->reclaim != RECLAIM_UNLINK ||
         row.covered != segment->covered)) {
        worker_wake(&store->eraser.worker);
    }
    (void)__atomic_add_fetch(&store->covered_bytes,
                             row.covered - segment->covered, __ATOMIC_RELAXED);
    segment->n_live = row.n_live;
    segment->live_bytes = row.live_bytes;
    segment->covered = row.covered;
    segment->final_size = row.final_size;
    if (segment->is_sealed) {
        reclaim_queue_set(&store->reclaim, segment,
                          row.n_live == 0 ? RECLAIM_UNLINK : RECLAIM_COMPACT);
    }
    if (segment->is_sealed && segment->covered == segment->completed) {
        segment_set_mark_covered(&store->set, segment);
    }
}

static void apply_segments(struct index_tx *tx)
{
    bool is_behind = false;

    for (struct segment *segment = STAILQ_FIRST(&tx->segments);
         segment != nullptr; segment = STAILQ_NEXT(segment, tx_link)) {
        apply_segment(tx->store, segment);
        is_behind |=
            segment->covered < segment->completed && !segment->unreadable;
    }
    if (!__atomic_exchange_n(&tx->store->is_index_behind, is_behind,
                             __ATOMIC_RELAXED) &&
        is_behind) {
        worker_wake(&tx->store->flusher.worker);
    }
}

int index_tx_end(struct index_tx *tx, int rc)
{
    struct block_store *store = tx->store;

    if (rc == 0 && tx->n_dead > 0) {
        rc = write_dead(tx);
    }
    if (rc == 0) {
        rc = write_segments(tx);
    }
    if (rc == 0) {
        rc = block_store_index_result(store, block_index_commit(store->index));
    }
    if (rc < 0) {
        tx_abort(tx);
        return rc;
    }
    apply_totals(tx);
    apply_segments(tx);
    apply_dead(tx);
    tx_release(tx);
    return 0;
}

int index_tx_flush(struct block_store *store)
{
    uint64_t n_dropped;
    struct index_tx tx;
    int rc;

    (void)pthread_mutex_lock(&store->index_lock);
    rc = index_tx_begin(store, &tx);
    if (rc == 0) {
        rc = index_tx_end(&tx, 0);
    }
    (void)pthread_mutex_unlock(&store->index_lock);
    if (rc < 0 &&
        log_limit_allow(&store->flush_limit, 60000, &n_dropped) != 0) {
        log_warn("cannot write the block index, retrying error=%s",
                 err_text(rc));
    }
    return rc;
}
