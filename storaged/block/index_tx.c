#include "storaged/block/index_tx.h"

#include <errno.h>
#include <stdlib.h>

#include "common/array.h"
#include "common/log.h"
#include "storaged/block/block_state.h"

/* Maximum payload of a tombstone or removal record. */
#define TOMBSTONE_MAX (BLOCK_STORE_DELETE_MAX * OBJECT_ID_SIZE)

static void tx_release(struct index_tx *tx)
{
    for (struct segment *segment = STAILQ_FIRST(&tx->segments); segment != NULL;
         segment = STAILQ_NEXT(segment, tx_link)) {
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

/* The order matters. A put adds its pending row before it completes its
 * reservation, so the rows read after the snapshot include all completed puts.
 */
static int tx_load(struct index_tx *tx)
{
    STAILQ_INIT(&tx->segments);
    segment_set_snapshot(&tx->store->set, &tx->segments);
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

    if (segment == NULL) {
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

int index_tx_remove_object(struct index_tx *tx,
                           const struct object_id *object,
                           uint64_t *ret_n_blocks)
{
    struct index_row *rows = NULL;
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
    if (ret_found != NULL) {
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
    segment->delta_live -= (int64_t)n;
    segment->delta_bytes -= (int64_t)bytes;
    return block_store_index_result(tx->store, rc);
}

/* A run of adjacent dead records, and the wider range that is erased with it.
 */
struct span {
    uint32_t from;
    uint32_t end;
    uint32_t low; /* end of the preceding live record, or 0 */
    uint32_t wide_from;
    uint32_t wide_end;
};

/* Widen the span to page boundaries as far as the neighbouring live records
 * allow, so that a page is freed with its last record. Above the first
 * incomplete reservation the neighbours are unknown. Returns false if a live
 * record overlaps the span, which means that the index is damaged. */
static bool widen(const struct segment *segment,
                  const struct index_row *below,
                  const struct index_row *above,
                  struct span *span)
{
    uint32_t high = segment->completed;
    uint32_t page_from = span->from & ~(PAGE_LIMIT - 1);
    uint32_t page_end = (span->end + PAGE_LIMIT - 1) & ~(PAGE_LIMIT - 1);

    if (place_segment(below->place) == segment->number) {
        span->low = place_offset(below->place) + record_size(below->length);
    }
    if (place_segment(above->place) == segment->number &&
        (place_offset(above->place) < high || span->end > high)) {
        high = place_offset(above->place);
    } else if (span->end > high) {
        high = span->end;
    }
    if (span->low > span->from || high < span->end) {
        return false;
    }
    if (segment->unreadable) {
        return true;
    }
    if (span->from <= segment->completed) {
        span->wide_from = page_from > span->low ? page_from : span->low;
    }
    if (span->end <= segment->completed) {
        span->wide_end = page_end < high ? page_end : high;
    }
    return true;
}

/* Shrink the widened span so that it excludes tombstones and removal records.
 * The index does not list them, but until it is durable only they keep a
 * deletion from being undone. Such a record may begin before the span. */
static void exclude_tombstones(struct disk *disk,
                               const struct segment *segment,
                               struct span *span)
{
    const uint32_t reach = record_size(TOMBSTONE_MAX);
    uint32_t at = span->wide_from > span->low + reach ? span->wide_from - reach
                                                      : span->low;
    struct record record;

    while (span->wide_from < span->from &&
           segment_find_record(disk, segment, at, span->from, &at, &record) ==
               0) {
        at += record_size(record.length);
        if (at > span->wide_from) {
            span->wide_from = at < span->from ? at : span->from;
        }
    }
    if (segment_find_record(disk, segment, span->end, span->wide_end, &at,
                            &record) == 0) {
        span->wide_end = at;
    }
}

/* Erase `n` adjacent dead records. */
static int erase_run(struct index_tx *tx,
                     const struct index_row *rows,
                     size_t n)
{
    struct block_store *store = tx->store;
    struct span span = { .from = place_offset(rows[0].place),
                         .end = place_offset(rows[n - 1].place) +
                                record_size(rows[n - 1].length) };
    struct index_row below;
    struct index_row above;
    struct segment *segment;
    int rc = block_store_index_result(
        store,
        block_index_neighbours(store->index, rows[0].place, &below, &above));

    if (rc < 0) {
        return rc;
    }
    span.wide_from = span.from;
    span.wide_end = span.end;
    rc = segment_set_use(&store->set, place_segment(rows[0].place), &segment);
    if (rc < 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    if (widen(segment, &below, &above, &span)) {
        exclude_tombstones(store->disk, segment, &span);
        rc = segment_set_erase(&store->set, segment, span.wide_from,
                               span.wide_end);
    } else {
        rc = block_store_index_result(store, -EBADMSG);
    }
    segment_set_release(&store->set, segment);
    return rc == 0 && segment_set_has_excess_files(&store->set)
               ? block_store_sync(store)
               : rc;
}

static bool is_next(const struct index_row *row, const struct index_row *next)
{
    return row->place + record_size(row->length) / RECORD_ALIGN == next->place;
}

static int erase_dead(struct index_tx *tx)
{
    struct index_row *rows = tx->dead;
    size_t start = 0;
    int rc;

    if (tx->n_dead == 0) {
        return 0;
    }
    rc = block_store_sync(tx->store);
    if (rc < 0) {
        return rc;
    }
    qsort(rows, tx->n_dead, sizeof *rows, index_row_compare_places);
    erase_tracker_begin(&tx->store->erase_tracker, rows, tx->n_dead);
    tx->dead = NULL;
    for (size_t i = 1; i <= tx->n_dead && rc == 0; i++) {
        if (i == tx->n_dead || !is_next(&rows[i - 1], &rows[i])) {
            rc = erase_run(tx, rows + start, i - start);
            start = i;
        }
    }
    erase_tracker_end(&tx->store->erase_tracker);
    if (rc == -EIO) {
        block_store_fail(tx->store, "erase", rc);
    }
    return rc;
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
         segment != NULL && rc == 0; segment = STAILQ_NEXT(segment, tx_link)) {
        struct index_segment row = row_of(segment);

        if (segment->delta_live != 0 || segment->delta_bytes != 0 ||
            row.covered != segment->covered ||
            row.final_size != segment->final_size) {
            rc = block_index_put_segment(tx->store->index, &row);
        }
    }
    return block_store_index_result(tx->store, rc);
}

/* Update a segment and the totals of the store after the commit. */
static void apply_segment(struct block_store *store, struct segment *segment)
{
    struct index_segment row = row_of(segment);

    store->n_blocks += row.n_live - segment->n_live;
    store->block_bytes += row.live_bytes - segment->live_bytes;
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
    bool is_behind = tx->n_dead > 0;

    for (struct segment *segment = STAILQ_FIRST(&tx->segments); segment != NULL;
         segment = STAILQ_NEXT(segment, tx_link)) {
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

    if (rc == 0) {
        rc = erase_dead(tx);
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
    apply_segments(tx);
    pending_drop(&store->pending, tx->pending, tx->n_pending);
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
