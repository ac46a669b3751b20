#include "storaged/block/block_flusher.h"

#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "storaged/block/block_aside.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_tx.h"

/* Pending rows are indexed after this time, or when there are this many. */
constexpr int FLUSH_MS = 200;
constexpr unsigned FLUSH_ROWS = 1024;

/* Delay after a failure, which usually means a full disk. */
constexpr int RETRY_MS = 1000;

/* Changes that no client syncs are synced after this time. An index that does
 * not cover the whole log is written again after the same time. */
constexpr int SYNC_MS = 10000;

/* The index is synced when it covers this many more bytes. That limits what
 * recovery must scan after a power failure. */
constexpr unsigned INDEX_SYNC_SIZE = 256u << 20;

/* The index is shrunk this long after a deletion or the start, with this pause
 * between the steps. */
constexpr int SHRINK_MS = 5000;
constexpr int SHRINK_PAUSE_MS = 50;

/* The index is synced when more is set aside, but at most this often. */
constexpr int ASIDE_SYNC_MS = 2000;

/* The index's write-ahead log gets at most this fraction of the free space. */
constexpr unsigned WAL_DIVISOR = 16;

/* Open runs are checked for expiry at this interval. */
constexpr int RUNS_MS = 1000;

/* Delay while there is no work. */
constexpr int IDLE_MS = 3600000;

void block_flusher_notify(struct block_store *store,
                          size_t n_rows,
                          bool needs_writeback)
{
    if (n_rows == 1 || n_rows % FLUSH_ROWS == 0 || needs_writeback) {
        worker_wake(&store->flusher.worker);
    }
}

/* When the index is to be written next, in clock_mono_ms(). */
static int64_t next_flush_ms(struct block_store *store)
{
    if (pending_count(&store->pending) > 0) {
        return store->flusher.flush_ms;
    }
    return __atomic_load_n(&store->is_index_behind, __ATOMIC_RELAXED) &&
                   !block_store_has_failed(store)
               ? store->flusher.flush_ms + SYNC_MS
               : clock_mono_ms() + IDLE_MS;
}

/* Milliseconds until the next flush or sync is due. */
static int64_t next_delay_ms(struct block_store *store)
{
    int64_t dirty_ms = segment_set_dirty_ms(&store->set);
    int64_t delay_ms = next_flush_ms(store) - clock_mono_ms();

    if (dirty_ms > 0 && !block_store_has_failed(store) &&
        SYNC_MS - dirty_ms < delay_ms) {
        delay_ms = SYNC_MS - dirty_ms;
    }
    if (store->flusher.shrink_ms != 0 &&
        store->flusher.shrink_ms - clock_mono_ms() < delay_ms) {
        delay_ms = store->flusher.shrink_ms - clock_mono_ms();
    }
    return delay_ms > 0 ? delay_ms : 0;
}

static void sync_index(struct block_store *store)
{
    LOCK_GUARD(&store->index_lock);
    __atomic_store_n(&store->covered_bytes, 0, __ATOMIC_RELAXED);
    (void)block_store_index_result(store, block_index_sync(store->index));
}

/* A failure changes no row, so it does not count as damage to the index. */
static void shrink_index(struct block_store *store)
{
    struct block_flusher *flusher = &store->flusher;
    uint64_t n_deletes =
        __atomic_load_n(&store->counts.deletes, __ATOMIC_RELAXED);
    bool has_more = false;
    uint64_t wal_room;
    int rc;

    if (flusher->shrink_ms == 0 && flusher->n_deletes != n_deletes) {
        flusher->shrink_ms = clock_mono_ms() + SHRINK_MS;
    }
    if (flusher->shrink_ms == 0 || clock_mono_ms() < flusher->shrink_ms) {
        return;
    }
    flusher->n_deletes = n_deletes;
    wal_room = space_available(&store->space) / WAL_DIVISOR;
    (void)pthread_mutex_lock(&store->index_lock);
    rc = block_store_has_failed(store)
             ? 0
             : block_index_shrink(store->index, wal_room, &has_more);
    (void)pthread_mutex_unlock(&store->index_lock);
    if (rc != 0 && rc != -EAGAIN) {
        log_warn("cannot shrink the block index error=%s", err_text(rc));
    }
    flusher->shrink_ms =
        has_more || rc == -EAGAIN
            ? clock_mono_ms() + (has_more ? SHRINK_PAUSE_MS : SHRINK_MS)
            : 0;
}

/* Returns the delay until the next call. */
static int64_t save_aside(struct block_store *store)
{
    struct block_flusher *flusher = &store->flusher;
    bool has_grown;

    if (block_aside_save(store, &has_grown) != 0) {
        return RETRY_MS;
    }
    flusher->has_aside_grown |= has_grown;
    if (flusher->has_aside_grown && clock_mono_ms() >= flusher->aside_ms) {
        sync_index(store);
        flusher->has_aside_grown = false;
        flusher->aside_ms = clock_mono_ms() + ASIDE_SYNC_MS;
    }
    return flusher->has_aside_grown ? ASIDE_SYNC_MS : IDLE_MS;
}

/* worker_step */
static int64_t step(void *context)
{
    struct block_store *store = context;
    size_t n_rows = pending_count(&store->pending);
    bool is_due = clock_mono_ms() >= next_flush_ms(store);
    int64_t aside_ms = save_aside(store);
    int64_t delay_ms;
    bool has_runs;

    segment_set_start_writeback(&store->set);
    if ((block_store_is_sync_due(store) ||
         segment_set_dirty_ms(&store->set) >= SYNC_MS) &&
        !block_store_has_failed(store) && block_store_sync(store) == 0) {
        (void)index_tx_flush(store);
    }
    if (n_rows >= FLUSH_ROWS || is_due) {
        int rc = index_tx_flush(store);

        store->flusher.flush_ms =
            clock_mono_ms() + (rc == 0 ? FLUSH_MS : RETRY_MS);
    }
    if (__atomic_load_n(&store->covered_bytes, __ATOMIC_RELAXED) >=
        INDEX_SYNC_SIZE) {
        sync_index(store);
    }
    shrink_index(store);
    has_runs = segment_set_close_runs(&store->set, true);
    segment_set_trim(&store->set);
    delay_ms = next_delay_ms(store);
    return MIN(MIN(delay_ms, aside_ms), has_runs ? RUNS_MS : IDLE_MS);
}

int block_flusher_start(struct block_store *store)
{
    store->flusher.flush_ms = clock_mono_ms();
    store->flusher.shrink_ms = clock_mono_ms() + SHRINK_MS;
    return worker_start_shared(&store->flusher.worker, "block-flush", step,
                               store, 0);
}
