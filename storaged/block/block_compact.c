/* Compaction. Erasing frees only whole pages, so one live record keeps its page
 * allocated, and deleted small blocks leave most of their space in use. One
 * live block also keeps its segment file in existence.
 *
 * Live blocks are copied to the end of the log and synced. The copies then
 * replace the old rows in the index, and the old records are erased.
 * No lock is held meanwhile, and the copy of a block that is deleted in between
 * is discarded. After a crash both copies are in the log, and recovery takes
 * the later one if it is valid. */
#include "storaged/block/block_compact.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/block/block_check.h"
#include "storaged/block/block_index_dead.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"

/* One step begins no further read beyond these limits. */
constexpr unsigned STEP_SIZE = 8u << 20;
constexpr unsigned STEP_ROWS = 1024;
constexpr int STEP_MS = 100;

/* Compaction chooses among this many segments that are worth it. */
constexpr unsigned CHOICES_MAX = 64;

/* A segment is compacted if it occupies twice the size of its live records plus
 * WASTE_MIN, or if they fill less than 1/LIVE_PART of a full segment. While
 * less than 1/SHORT_PART of the disk is free, and at rest, it need waste only
 * that part of their size. */
constexpr unsigned WASTE_MIN = 256u << 10;
constexpr unsigned LIVE_PART = 16;
constexpr unsigned SHORT_PART = 12;

enum need {
    NEED_ROUTINE,
    NEED_REST,
    NEED_SHORT, /* of space */
};

struct step {
    struct block_info blocks[STEP_ROWS]; /* to move, in place order */
    struct index_row copies[STEP_ROWS];  /* of each; place 0: none */
    size_t n_blocks;
    uint64_t bytes; /* copied */
};

/* Approximate size of the live records of a segment, including headers. */
static uint64_t live_size(const struct segment *segment)
{
    return segment->live_bytes + segment->live_bytes / 1024 +
           segment->n_live * (RECORD_HEADER_MIN + RECORD_ALIGN / 2);
}

static bool is_wasteful(const struct segment *segment,
                        uint64_t allocated,
                        bool is_strict)
{
    uint64_t live = live_size(segment);

    return allocated >=
           live + (is_strict ? live / SHORT_PART : live) + WASTE_MIN;
}

/* Without a deletion, the waste may be the filesystem's own overhead, which
 * the copies would have too. */
static bool has_dead_locked(struct block_store *store,
                            const struct segment *segment)
{
    struct dead_range range;

    return block_index_last_dead(store->index,
                                 (segment->number + 1) << PLACE_BITS,
                                 &range) == 0 &&
           place_segment(range.place) == segment->number;
}

/* Bytes that compacting the segment would free; 0: it is not worthwhile. */
static uint64_t gain_of(struct block_store *store,
                        struct segment *segment,
                        enum need need)
{
    uint64_t live = live_size(segment);
    uint64_t allocated;

    if (segment->has_only_damaged) {
        return 0;
    }
    allocated = segment_set_measure(&store->set, segment);
    if (!is_wasteful(segment, allocated,
                     need == NEED_SHORT || (need == NEED_REST &&
                                            has_dead_locked(store, segment))) &&
        live >= store->set.size_max / LIVE_PART) {
        return 0;
    }
    return allocated > live ? allocated - live : 1;
}

/* Whether the eraser will yet reduce the gain. */
static bool awaits_erasure_locked(struct block_store *store,
                                  const struct segment *segment)
{
    struct dead_range range;

    return block_index_next_dead(store->index, place_make(segment, 0),
                                 &range) == 0 &&
           place_segment(range.place) == segment->number;
}

/* Choose a queued segment with a great gain, or NULL. Segments that would have
 * none even on a full disk leave the queue until they change again. */
static struct segment *choose_locked(struct block_store *store, enum need need)
{
    struct segment *segment = TAILQ_FIRST(&store->reclaim.to_compact);
    struct segment *chosen = nullptr;
    uint64_t best = 0;

    for (unsigned n = 0; segment != nullptr && n < CHOICES_MAX;) {
        struct segment *next = TAILQ_NEXT(segment, reclaim_link);
        uint64_t gain = gain_of(store, segment, need);

        if (gain == 0 && gain_of(store, segment, NEED_SHORT) == 0) {
            reclaim_queue_set(&store->reclaim, segment, RECLAIM_NONE);
        } else if (gain > best && !awaits_erasure_locked(store, segment)) {
            best = gain;
            chosen = segment;
        }
        n += gain > 0;
        segment = next;
    }
    return chosen;
}

/* Append a copy of a block.
 * Errors: -EBADMSG the block is damaged; -ENOENT it was deleted */
static int append_copy(struct block_store *store,
                       const struct block_info *block,
                       struct reservation *ret_reservation)
{
    struct record record = { .type = RECORD_BLOCK,
                             .key = block->key,
                             .length = block->length };
    struct block_piece piece;
    int rc =
        block_store_get(store, &block->key, 0, block->length, false, &piece);

    if (rc < 0) {
        return rc == -EIO ? -EBADMSG : rc;
    }
    if (piece.length != block->length ||
        checksum_verify(piece.buf->data, piece.length, piece.checksums) >= 0) {
        rc = -EBADMSG;
    } else {
        struct iovec iov = { piece.buf->data, piece.length };
        const struct block_payload payload = { &iov, 1, piece.length,
                                               piece.checksums, 0 };

        memcpy(record.checksums, piece.checksums,
               checksum_units(piece.length) * sizeof *piece.checksums);
        rc = block_store_append(store, &record, &payload, ret_reservation);
    }
    buf_unref(piece.buf);
    return rc;
}

/* Copy block `i` of the step, unless it is damaged or deleted. */
static int copy_block(struct block_store *store, struct step *step, size_t i)
{
    const struct block_info *block = &step->blocks[i];
    struct reservation reservation;
    int rc = space_take(&store->space, record_size(block->length), true);

    if (rc == 0) {
        rc = append_copy(store, block, &reservation);
    }
    if (rc == 0) {
        step->copies[i] = (struct index_row){
            block->key, place_make(reservation.segment, reservation.offset),
            block->length, DAMAGE_NONE
        };
        step->bytes += block->length;
        (void)segment_set_complete(&store->set, &reservation, true);
    } else if (rc == -EBADMSG) {
        rc = block_store_mark_damaged(store, block);
    }
    return rc == -ENOENT ? 0 : rc;
}

static int copy_blocks(struct block_store *store, struct step *step)
{
    int64_t until_ms = clock_mono_ms() + STEP_MS;
    size_t i = 0;
    int rc = 0;

    while (rc == 0 && i < step->n_blocks && step->bytes < STEP_SIZE &&
           (step->bytes == 0 || clock_mono_ms() < until_ms)) {
        size_t end = i + block_check_prefetch(store, step->blocks + i,
                                              step->n_blocks - i);

        while (rc == 0 && i < end) {
            rc = copy_block(store, step, i++);
        }
    }
    return rc;
}

/* List the first blocks of the segment. Damaged blocks stay until they are
 * replaced or deleted. */
static int list_blocks(struct block_store *store, struct step *step)
{
    uint64_t after = (store->compacting << PLACE_BITS) - 1;
    size_t n = STEP_ROWS;
    int rc = 0;

    while (rc == 0 && n == STEP_ROWS && step->n_blocks == 0) {
        rc = block_store_walk(store, after, false, STEP_ROWS, step->blocks, &n);
        for (size_t i = 0; rc == 0 && i < n; i++) {
            after = step->blocks[i].place;
            if (place_segment(after) != store->compacting) {
                return 0;
            }
            if (step->blocks[i].damage == DAMAGE_NONE) {
                step->blocks[step->n_blocks++] = step->blocks[i];
            }
        }
    }
    return rc;
}

/* Seal the last segment if it wastes space, so that it can be chosen. Returns
 * whether it does. The index must have been flushed. */
static bool seal_wasteful(struct block_store *store, enum need need)
{
    struct segment *last;
    uint64_t allocated;
    uint64_t size;

    LOCK_GUARD(&store->index_lock);
    last = segment_set_find(&store->set,
                            place_segment(segment_set_end_place(&store->set)));
    if (need == NEED_ROUTINE || last == nullptr || store->is_moving ||
        !has_dead_locked(store, last) || awaits_erasure_locked(store, last)) {
        return false;
    }
    /* Count neither what XFS allocates beyond the end of the file, nor records
     * that the index does not have yet. */
    allocated = segment_set_measure(&store->set, last);
    size = __atomic_load_n(&last->file_size, __ATOMIC_ACQUIRE);
    allocated = MIN(allocated, size);
    allocated -= MIN(allocated, size - MIN(size, last->completed));
    if (!is_wasteful(last, allocated, true)) {
        return false;
    }
    segment_set_seal(&store->set, last);
    return true;
}

/* Continue with the last step's segment, or choose one.
 * Errors: -ENOENT there is none; -EAGAIN another step is running */
static int begin_step(struct block_store *store, enum need need)
{
    const struct segment *segment;

    LOCK_GUARD(&store->index_lock);
    if (store->is_moving) {
        return -EAGAIN;
    }
    segment = segment_set_find(&store->set, store->compacting);
    if (segment == nullptr || segment->n_live == 0 ||
        segment->has_only_damaged) {
        segment = choose_locked(store, need);
    }
    if (segment == nullptr) {
        return -ENOENT;
    }
    store->compacting = segment->number;
    store->is_moving = true;
    return 0;
}

/* Sync the copies, then make them replace the originals. */
static int end_step(struct block_store *store, const struct step *step)
{
    struct index_tx tx;
    int rc = step->bytes > 0 ? block_store_sync(store) : 0;

    LOCK_GUARD(&store->index_lock);
    assert(store->is_moving);
    store->is_moving = false;
    if (rc == 0) {
        rc = index_tx_begin(store, &tx);
    }
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < step->n_blocks && rc == 0; i++) {
        if (step->copies[i].place != 0) {
            rc = index_tx_move(&tx, step->blocks[i].place, &step->copies[i]);
        }
    }
    return index_tx_end(&tx, rc);
}

static void mark_only_damaged(struct block_store *store)
{
    struct segment *segment;

    LOCK_GUARD(&store->index_lock);
    segment = segment_set_find(&store->set, store->compacting);
    if (segment != nullptr) {
        segment->has_only_damaged = true;
    }
}

static int run_step(struct block_store *store, struct step *step)
{
    int rc = list_blocks(store, step);
    int end_rc;

    if (rc == 0 && step->n_blocks == 0) {
        mark_only_damaged(store);
    } else if (rc == 0) {
        rc = copy_blocks(store, step);
    }
    end_rc = end_step(store, step);
    return rc != 0 ? rc : end_rc;
}

static bool is_short(uint64_t available, uint64_t total)
{
    return available < total / SHORT_PART;
}

/* Errors: also -ENOENT no segment is worth it */
static int compact(struct block_store *store,
                   enum need need,
                   uint64_t *ret_bytes)
{
    struct space_usage usage;
    struct step *step;
    bool has_sealed;
    int rc;

    *ret_bytes = 0;
    if (block_store_has_failed(store)) {
        return -EIO;
    }
    step = calloc(1, sizeof *step);
    if (step == nullptr) {
        return -ENOMEM;
    }
    if (space_measure(&store->space, &usage) == 0 &&
        is_short(usage.available, usage.total)) {
        need = NEED_SHORT;
    }
    /* A flush queues the segments that were just sealed. */
    has_sealed = index_tx_flush(store) == 0 && seal_wasteful(store, need);
    if (has_sealed) {
        (void)segment_set_close_runs(&store->set, false);
        (void)index_tx_flush(store);
    }
    rc = begin_step(store, need);
    if (rc == 0) {
        rc = run_step(store, step);
    }
    *ret_bytes = step->bytes;
    free(step);
    /* A put may still be writing to the sealed segment. */
    return rc == -ENOENT && has_sealed ? -EAGAIN : rc;
}

int block_store_compact(struct block_store *store, uint64_t *ret_bytes)
{
    int rc = compact(store, NEED_ROUTINE, ret_bytes);

    return rc == -ENOENT ? 0 : rc;
}

int block_compact_at_rest(struct block_store *store, uint64_t *ret_bytes)
{
    int rc = compact(store, NEED_REST, ret_bytes);

    return rc == -ENOENT ? 0 : rc;
}

bool block_compact_is_urgent(const struct block_store_stats *stats)
{
    return stats->available < DELETION_URGENT_SIZE &&
           is_short(stats->available, stats->total);
}

static bool is_erasing(struct block_store *store)
{
    struct dead_range range;

    LOCK_GUARD(&store->index_lock);
    return block_index_next_dead(store->index, 0, &range) == 0 &&
           range.place != 0;
}

int block_compact_urgently(struct block_store *store)
{
    struct disk_turn turn;
    uint64_t bytes;
    int rc;

    /* Erasing is cheaper, but its backlog may take long. */
    if (!block_store_has_failed(store) && is_erasing(store)) {
        return -EAGAIN;
    }
    turn = disk_scheduler_begin(&store->scheduler, DISK_COMPACT);
    rc = compact(store, NEED_SHORT, &bytes);
    disk_scheduler_end(&turn);
    /* A step that has run out of room frees some for the next. */
    return block_store_reclaim(store) == 0 && rc == -ENOSPC && bytes > 0 ? 0
                                                                         : rc;
}
