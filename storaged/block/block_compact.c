/* Compaction. Erasing frees only whole pages, so one live record keeps its page
 * allocated, and deleted small blocks leave most of their space in use. One
 * live block also keeps its segment file in existence.
 *
 * Live blocks are copied to the end of the log and synced. The copies then
 * replace the old rows in the index, which erases the old records (index_tx.h).
 * The index lock is held throughout, so no deletion can intervene. After a
 * crash both copies are in the log, and recovery takes the later one if it is
 * valid. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "storaged/block/block_delete.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"

/* Limits of one step, which holds the index lock. */
#define STEP_SIZE (4u << 20)
#define STEP_ROWS 256u

/* Compaction chooses among this many segments that are worth it. */
#define CHOICES_MAX 64u

/* A segment is compacted if it occupies twice the size of its live records plus
 * WASTE_MIN, or if they fill less than 1/LIVE_PART of a full segment. */
#define WASTE_MIN (256u << 10)
#define LIVE_PART 16u

/* Approximate size of the live records of a segment, including headers. */
static uint64_t live_size(const struct segment *segment)
{
    return segment->live_bytes + segment->live_bytes / 1024 +
           segment->n_live * (RECORD_HEADER_MIN + RECORD_ALIGN / 2);
}

/* Bytes that compacting the segment would free; 0: it is not worthwhile. */
static uint64_t gain_of(struct block_store *store, struct segment *segment)
{
    uint64_t live = live_size(segment);
    uint64_t allocated;

    if (segment->has_only_damaged) {
        return 0;
    }
    allocated = segment_set_measure(&store->set, segment);
    if (allocated < 2 * live + WASTE_MIN &&
        live >= store->set.size_max / LIVE_PART) {
        return 0;
    }
    return allocated > live ? allocated - live : 1;
}

/* Choose a queued segment with a great gain, or NULL. Segments without a gain
 * leave the queue until they change again. */
static struct segment *choose_locked(struct block_store *store)
{
    struct segment *segment = TAILQ_FIRST(&store->reclaim.to_compact);
    struct segment *chosen = NULL;
    uint64_t best = 0;

    for (unsigned n = 0; segment != NULL && n < CHOICES_MAX;) {
        struct segment *next = TAILQ_NEXT(segment, reclaim_link);
        uint64_t gain = gain_of(store, segment);

        if (gain == 0) {
            reclaim_queue_set(&store->reclaim, segment, RECLAIM_NONE);
        } else if (gain > best) {
            best = gain;
            chosen = segment;
        }
        n += gain > 0;
        segment = next;
    }
    return chosen;
}

/* Append a copy of a block whose key is claimed, and update `row` to the new
 * place. Errors: -EBADMSG the block is damaged */
static int copy_block(struct block_store *store,
                      struct index_row *row,
                      struct reservation *ret_reservation)
{
    struct record record = { .type = RECORD_BLOCK,
                             .key = row->key,
                             .length = row->length };
    struct block_piece piece;
    int rc = block_store_get(store, &row->key, 0, row->length, false, &piece);

    if (rc < 0) {
        return rc == -EIO ? -EBADMSG : rc;
    }
    if (piece.length != row->length ||
        checksum_verify(piece.buf->data, piece.length, piece.checksums) >= 0) {
        rc = -EBADMSG;
    } else {
        struct iovec iov = { piece.buf->data, piece.length };
        const struct block_payload payload = { &iov, 1, piece.length,
                                               piece.checksums };

        memcpy(record.checksums, piece.checksums,
               checksum_units(piece.length) * sizeof *piece.checksums);
        rc = block_store_append(store, &record, &payload, ret_reservation);
    }
    buf_unref(piece.buf);
    if (rc == 0) {
        row->place =
            place_make(ret_reservation->segment, ret_reservation->offset);
    }
    return rc;
}

/* Move a block to the end of the log, unless a put has replaced it.
 * Errors: those of copy_block() */
static int move_block(struct block_store *store,
                      const struct index_row *old,
                      uint64_t *bytes)
{
    struct reservation reservation;
    struct index_row row;
    int rc = pending_claim(&store->pending, &old->key, &row);

    if (rc < 0) {
        return rc;
    }
    if (row.place != 0 && row.place != old->place) {
        (void)pending_release(&store->pending, &old->key, NULL);
        return 0;
    }
    row = *old;
    rc = space_take(&store->space, record_size(row.length), true);
    if (rc == 0) {
        rc = copy_block(store, &row, &reservation);
    }
    (void)pending_release(&store->pending, &old->key, rc == 0 ? &row : NULL);
    if (rc == 0) {
        (void)segment_set_complete(&store->set, &reservation, true);
        row_cache_put(&store->rows, &row);
        *bytes += row.length;
    }
    return rc;
}

/* Move some blocks of a segment. `*ret_end` is set if no more remain. Damaged
 * blocks stay until they are replaced or deleted. */
static int move_some_locked(struct block_store *store,
                            uint64_t number,
                            bool *ret_end,
                            uint64_t *bytes)
{
    struct index_row rows[STEP_ROWS];
    uint64_t after = (number << PLACE_BITS) - 1;
    size_t n = STEP_ROWS;
    int rc = 0;

    *ret_end = false;
    while (rc == 0 && !*ret_end && *bytes < STEP_SIZE) {
        rc = block_store_index_result(
            store,
            block_index_walk(store->index, after, false, STEP_ROWS, rows, &n));
        *ret_end = n < STEP_ROWS;
        for (size_t i = 0; i < n && rc == 0 && *bytes < STEP_SIZE; i++) {
            if (place_segment(rows[i].place) != number) {
                *ret_end = true;
                break;
            }
            after = rows[i].place;
            rc = rows[i].damage != DAMAGE_NONE
                     ? 0
                     : move_block(store, &rows[i], bytes);
            if (rc == -EBADMSG) {
                rc = block_store_index_result(
                    store, block_index_mark_damaged(store->index, after,
                                                    DAMAGE_FOUND));
            }
        }
    }
    return rc;
}

/* Sync the copies, then make them replace the originals. */
static int commit_locked(struct block_store *store)
{
    struct index_tx tx;
    int rc = block_store_sync(store);

    if (rc == 0) {
        rc = index_tx_begin(store, &tx);
    }
    return rc == 0 ? index_tx_end(&tx, 0) : rc;
}

static int compact_locked(struct block_store *store, uint64_t *ret_bytes)
{
    struct segment *segment = choose_locked(store);
    bool is_end;
    int rc;

    if (segment == NULL) {
        return 0;
    }
    rc = move_some_locked(store, segment->number, &is_end, ret_bytes);
    if (rc == 0 && is_end && *ret_bytes == 0) {
        segment->has_only_damaged = true;
    }
    if (*ret_bytes > 0) {
        int commit_rc = commit_locked(store);

        rc = rc < 0 ? rc : commit_rc;
    }
    return rc;
}

int block_store_compact(struct block_store *store, uint64_t *ret_bytes)
{
    int rc;

    *ret_bytes = 0;
    if (block_store_has_failed(store)) {
        return -EIO;
    }
    (void)index_tx_flush(store); /* queues the segments that were just sealed */
    (void)pthread_mutex_lock(&store->index_lock);
    rc = compact_locked(store, ret_bytes);
    (void)pthread_mutex_unlock(&store->index_lock);
    return rc < 0 ? rc : block_delete_empty_segments(store);
}
