/* Decides where in the segments each record is written.
 *
 * block_store_put() stores one block in these steps:
 *
 * 1. segment_set_reserve() takes the set's lock, and place_locked() chooses a
 *    place. If the block's object has an open run with room, that is the next
 *    place of the run. Otherwise it is the tail of the active segment, where
 *    open_run_locked() may begin a run. A full segment is replaced first; that
 *    releases the lock, so the choice starts over.
 * 2. The caller writes the record without the lock, while other writers fill
 *    the places around it. The reservation keeps the segment's file open.
 * 3. segment_set_complete() ends the reservation and marks the segment dirty.
 *    After every few MiB, the flusher calls segment_set_start_writeback(), so
 *    that the next sync has little to write.
 * 4. The block is durable only after the next segment_set_sync(). Writers
 *    finish in any order, so a sync vouches only for the part of a segment
 *    below its first reservation or open run: segment_set_completed_locked().
 *
 * What can go wrong:
 *
 * - No segment can be created or opened. Nothing has been reserved, and the put
 *   fails.
 * - A write or a sync stalls while RECENT_SEGMENTS fill up. No further one is
 *   created until the write has ended, and the caller has synced them.
 * - The write fails. cancel() truncates the file if the reservation is its
 *   last, and erases the place otherwise. If that fails too, the remains are
 *   only logged. After a bad sector, the caller seals the segment and tries
 *   again in a new one.
 * - The writer of an object stops in the middle of a run.
 *   segment_set_close_runs() closes the run once it has expired. Its rest is
 *   reused if nothing follows it, and otherwise remains a hole.
 * - Writeback fails, or too many ranges are waiting for it. Both are ignored
 *   here, because the next sync writes the data and reports any error.
 * - The process or the machine stops. Beyond the synced part, a segment may
 *   then hold any mixture of whole records, torn ones and holes. The next start
 *   keeps the records whose checksums match (recovery.h). */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "storaged/block/direct_buf.h"
#include "storaged/block/segment_set_internal.h"

/* Writeback of a run or of the log's end starts after this many bytes. */
constexpr unsigned WRITEBACK_SIZE = 4u << 20;

/* Room in a run for starting a new page after a sync or writeback. */
constexpr unsigned PADDING_SIZE = 5 * DIRECT_ALIGN;

static bool is_old_locked(const struct segment_set *set,
                          const struct segment *segment)
{
    return set->last_number - segment->number >= LAG_SEGMENTS_MAX;
}

/* ------------------------------------------------------------------- runs */

/* Open a run at the end of the active segment, if the object should have one
 * and two records fit. The run takes over the writeback of what precedes it. */
static void open_run_locked(struct segment_set *set,
                            struct object_run *run,
                            uint32_t size)
{
    struct segment *segment = set->active;
    uint32_t from = direct_align(segment->tail);
    uint32_t wanted = object_runs_plan(&set->runs, run, size,
                                       place_make(segment, segment->tail));
    uint32_t end = MIN(direct_align(from + wanted) + PADDING_SIZE,
                       set->size_max & ~(DIRECT_ALIGN - 1));

    assert(run->segment == nullptr && !set->is_trimming);
    /* The start of a segment is no sign of another writer. */
    if (wanted == size || from == 0 || end < from + 2 * size) {
        return;
    }
    run->had_run = true;
    run->segment = segment;
    run->next = from;
    run->end = end;
    run->writeback_end = segment->writeback_end;
    run->opened_ms = clock_mono_ms();
    segment->n_users++;
    segment->n_runs++;
    segment->tail = end;
    segment->writeback_end = end;
}

/* The rest of a run at the end of its segment is reused; any other remains a
 * hole. Only another sync advances `synced` beyond the run. */
static void close_run_locked(struct segment_set *set, struct object_run *run)
{
    struct segment *segment = run->segment;

    assert(!segment->removed && segment->n_runs > 0);
    assert(run->next <= run->end && segment->n_users >= segment->n_runs);
    if (run->end == segment->tail) {
        run->end = run->next;
        segment->tail = run->next;
        segment->writeback_end = run->writeback_end;
    }
    segment_set_mark_dirty_locked(set, segment);
    segment->n_runs--;
    segment->n_users--;
    run->segment = nullptr;
}

/* XFS allocates space beyond the end of a growing file, and keeps the part that
 * a later write skips. A failure to free it only wastes space. */
static void free_rest(struct segment_set *set,
                      struct segment *segment,
                      uint32_t from,
                      uint32_t end)
{
    if (from < end && set->fs_type == XFS_SUPER_MAGIC &&
        segment_set_erase(set, segment, from, end) < 0) {
        log_debug("cannot free the rest of a run segment=%" PRIx64,
                  segment->number);
    }
}

bool segment_set_close_runs(struct segment_set *set, bool only_expired)
{
    int64_t now_ms = clock_mono_ms();
    bool has_more = false;

    (void)pthread_mutex_lock(&set->lock);
    for (size_t i = 0; i < OBJECT_RUNS_MAX; i++) {
        struct object_run *run = &set->runs.entries[i];
        struct segment *segment = run->segment;
        struct object_run closed;

        if (segment == nullptr ||
            (only_expired && !object_run_has_expired(run, now_ms) &&
             !is_old_locked(set, segment))) {
            has_more |= segment != nullptr;
            continue;
        }
        segment->n_users++;
        close_run_locked(set, run);
        closed = *run;
        (void)pthread_mutex_unlock(&set->lock);
        free_rest(set, segment, direct_align(closed.next), closed.end);
        segment_set_release(set, segment);
        (void)pthread_mutex_lock(&set->lock);
    }
    object_runs_forget_idle(&set->runs, now_ms);
    (void)pthread_mutex_unlock(&set->lock);
    return has_more;
}

/* ----------------------------------------------------------- reservations */

/* Place a reservation at `*next` of its segment. Its writeback excludes the
 * last page unless it `ends_page`, because the next record shares that page. */
static void advance(struct reservation *reservation,
                    uint32_t *next,
                    uint32_t *writeback_end,
                    bool ends_page)
{
    assert(!reservation->is_direct || reservation->size % DIRECT_ALIGN == 0);
    reservation->offset = reservation->is_direct ? direct_align(*next) : *next;
    *next = reservation->offset + reservation->size;
    if (ends_page || *next >= *writeback_end + WRITEBACK_SIZE) {
        uint32_t end = ends_page ? *next : *next & ~(DIRECT_ALIGN - 1);

        reservation->writeback =
            (struct writeback_range){ reservation->segment->number,
                                      *writeback_end, end };
        *writeback_end = end;
    }
}

/* `run` may be NULL. Errors: those of segment_set_prepare_locked() */
static int place_locked(struct segment_set *set,
                        struct object_run *run,
                        struct reservation *reservation)
{
    uint32_t size = reservation->size;
    bool is_first = false;
    bool is_last;

    assert(reservation->segment == nullptr);
    if (run != nullptr && run->segment != nullptr) {
        /* Writing a page again would cost the running sync one more seek. */
        uint32_t next = run->is_flushed ? direct_align(run->next) : run->next;

        if (run->end - next < size || is_old_locked(set, run->segment)) {
            close_run_locked(set, run);
        } else {
            run->next = next;
        }
    }
    if (run == nullptr || run->segment == nullptr) {
        int rc = segment_set_prepare_locked(
            set, reservation->is_direct ? size + DIRECT_ALIGN : size);

        if (rc != 0) {
            return rc;
        }
        if (run != nullptr) {
            open_run_locked(set, run, size);
            is_first = true;
        }
    }
    if (run == nullptr || run->segment == nullptr) {
        reservation->segment = set->active;
        advance(reservation, &set->active->tail, &set->active->writeback_end,
                false);
        return 0;
    }
    /* A run ends with a page, so whole pages fit after alignment too. */
    is_last = run->end - run->next < 2 * size;
    /* ext4 allocates 8 MiB of a file at their first writeback. Writing the
     * first record at once keeps those ranges in order, and so a run in one
     * piece. */
    run->is_flushed =
        is_first || run->next + size >= run->writeback_end + WRITEBACK_SIZE;
    reservation->segment = run->segment;
    advance(reservation, &run->next, &run->writeback_end,
            is_last || run->is_flushed);
    assert(run->next <= run->end);
    if (is_last) {
        close_run_locked(set, run);
    }
    return 0;
}

/* The entry of an object, or of its stream. NULL as for object_runs_get(). */
static struct object_run *use_run_locked(struct segment_set *set,
                                         struct object_id object,
                                         uint64_t stream,
                                         uint32_t size)
{
    struct object_run *run;

    if (stream != 0) {
        object.serial = stream;
    }
    run = object_runs_get(&set->runs, &object, size);
    if (run != nullptr) {
        run->is_streamed = stream != 0;
        run->used_ms = clock_mono_ms();
    }
    return run;
}

int segment_set_reserve(struct segment_set *set,
                        const struct object_id *object,
                        uint64_t stream,
                        uint32_t size,
                        bool is_direct,
                        struct reservation *ret_reservation)
{
    struct object_run *run;
    int rc;

    assert(size % RECORD_ALIGN == 0);
    size = is_direct ? direct_align(size) : size;
    *ret_reservation =
        (struct reservation){ .size = size, .is_direct = is_direct };
    LOCK_GUARD(&set->lock);
    do {
        run = object != nullptr ? use_run_locked(set, *object, stream, size)
                                : nullptr;
        rc = place_locked(set, run, ret_reservation);
    } while (rc == -EAGAIN);
    if (rc != 0) {
        return rc;
    }
    assert(ret_reservation->offset + size <= set->size_max);
    ret_reservation->segment->n_users++;
    TAILQ_INSERT_TAIL(&set->reservations, ret_reservation, link);
    if (run != nullptr) {
        run->n_records++;
        run->n_bytes += size;
        run->end_place = place_make(ret_reservation->segment,
                                    ret_reservation->offset + size);
    }
    return 0;
}

/* Truncate the file if the reservation is its last. The lock keeps other
 * records from being appended meanwhile. */
static bool cut_off(struct segment_set *set,
                    const struct reservation *reservation)
{
    struct segment *segment = reservation->segment;

    LOCK_GUARD(&set->lock);
    assert(segment->fd >= 0);
    if (reservation->offset + reservation->size != segment->tail ||
        ftruncate(segment->fd, (off_t)reservation->offset) < 0) {
        return false;
    }
    segment->tail = reservation->offset;
    segment->writeback_end = MIN(segment->writeback_end, segment->tail);
    return true;
}

static void cancel(struct segment_set *set,
                   const struct reservation *reservation)
{
    uint32_t offset = reservation->offset;
    int rc = cut_off(set, reservation)
                 ? 0
                 : segment_erase(set->disk, reservation->segment, offset,
                                 offset + reservation->size);

    if (rc < 0) {
        log_warn("cannot erase a partially written block segment=%" PRIx64
                 " offset=%u error=%s",
                 reservation->segment->number, offset, err_text(rc));
    }
}

bool segment_set_complete(struct segment_set *set,
                          struct reservation *reservation,
                          bool stored)
{
    bool needs_writeback = stored && reservation->writeback.end > 0;

    if (!stored) {
        cancel(set, reservation);
    }
    LOCK_GUARD(&set->lock);
    assert(!reservation->segment->removed && reservation->segment->n_users > 0);
    TAILQ_REMOVE(&set->reservations, reservation, link);
    segment_set_mark_dirty_locked(set, reservation->segment);
    set->first_unsynced =
        MIN(set->first_unsynced, reservation->segment->number);
    if (is_old_locked(set, reservation->segment)) {
        (void)pthread_cond_broadcast(&set->rolled);
    }
    reservation->segment->n_users--;
    if (needs_writeback && set->n_writebacks < WRITEBACKS_MAX) {
        set->writebacks[set->n_writebacks++] = reservation->writeback;
    }
    return needs_writeback;
}

/* Recovery takes a file that ends below `covered` as truncated, so a hole at
 * the end of the file does not count. */
uint32_t segment_set_completed_locked(const struct segment_set *set,
                                      const struct segment *segment,
                                      bool *ret_is_idle)
{
    uint32_t size = __atomic_load_n(&segment->file_size, __ATOMIC_ACQUIRE);
    uint32_t first = UINT32_MAX;

    for (const struct reservation *r = TAILQ_FIRST(&set->reservations);
         r != nullptr; r = TAILQ_NEXT(r, link)) {
        if (r->segment == segment) {
            first = MIN(first, r->offset);
        }
    }
    for (size_t i = 0; i < OBJECT_RUNS_MAX && segment->n_runs > 0; i++) {
        if (set->runs.entries[i].segment == segment) {
            first = MIN(first, set->runs.entries[i].next);
        }
    }
    if (ret_is_idle != nullptr) {
        *ret_is_idle = first == UINT32_MAX;
    }
    return MIN(first, record_align(size));
}

static uint64_t completed_place_locked(const struct segment_set *set,
                                       const struct segment *segment)
{
    return place_make(segment,
                      segment_set_completed_locked(set, segment, nullptr));
}

uint64_t segment_set_next_place(struct segment_set *set)
{
    uint64_t place;

    (void)segment_set_close_runs(set, false);
    LOCK_GUARD(&set->lock);
    place = set->active != nullptr ? completed_place_locked(set, set->active)
                                   : (set->last_number + 1) << PLACE_BITS;
    /* Runs may have been opened meanwhile. */
    for (size_t i = 0; i < OBJECT_RUNS_MAX; i++) {
        const struct object_run *run = &set->runs.entries[i];

        if (run->segment != nullptr) {
            place = MIN(place, place_make(run->segment, run->next));
        }
    }
    return place;
}

uint64_t segment_set_end_place(struct segment_set *set)
{
    LOCK_GUARD(&set->lock);
    return set->active != nullptr ? place_make(set->active, set->active->tail)
                                  : (set->last_number + 1) << PLACE_BITS;
}

/* -------------------------------------------------------------- writeback */

void segment_set_start_writeback(struct segment_set *set)
{
    struct writeback_range ranges[WRITEBACKS_MAX];
    size_t n;

    (void)pthread_mutex_lock(&set->lock);
    n = set->n_writebacks;
    assert(n <= WRITEBACKS_MAX);
    memcpy(ranges, set->writebacks, n * sizeof *ranges);
    set->n_writebacks = 0;
    (void)pthread_mutex_unlock(&set->lock);
    for (size_t i = 0; i < n; i++) {
        struct segment *segment;

        if (segment_set_use(set, ranges[i].number, &segment) == 0) {
            (void)sync_file_range(segment->fd, (off_t)ranges[i].from,
                                  (off_t)(ranges[i].end - ranges[i].from),
                                  SYNC_FILE_RANGE_WRITE);
            segment_set_release(set, segment);
        }
    }
}
