#include "storaged/block/block_store.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/random.h"
#include "common/thread/lock_guard.h"
#include "storaged/block/block_aside.h"
#include "storaged/block/block_state.h"
#include "storaged/block/index_stamp.h"
#include "storaged/block/index_tx.h"
#include "storaged/block/recovery.h"

/* Failures. */

bool block_store_has_failed(const struct block_store *store)
{
    return __atomic_load_n(&store->failure, __ATOMIC_ACQUIRE) != 0;
}

void block_store_fail(struct block_store *store, const char *what, int error)
{
    int none = 0;

    if (__atomic_compare_exchange_n(&store->failure, &none, error, false,
                                    __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)) {
        log_error("block store failed, it is read-only until the next start: "
                  "check the disk operation=%s error=%s",
                  what, error == -ESTALE ? "segment_lost" : err_text(error));
    }
}

int block_store_index_result(struct block_store *store, int rc)
{
    if (rc == -EMFILE) {
        return -EIO;
    }
    if (rc == -ENOEXEC) {
        log_error("cannot use the block index path=%s error=\"%s\"",
                  store->index_path, err_text(rc));
    }
    if (rc != -EBADMSG && rc != -EIO) {
        return rc;
    }
    if (!__atomic_exchange_n(&store->index_broken, true, __ATOMIC_ACQ_REL)) {
        log_error("block index is damaged, the next start rebuilds it path=%s "
                  "error=%s",
                  store->index_path, err_text(rc));
    }
    block_store_fail(store, "index", rc);
    return -EIO;
}

bool block_store_should_log(struct block_store *store, uint64_t place)
{
    uint64_t *slot = &store->reported[place % REPORTED_SLOTS];

    return __atomic_exchange_n(slot, place, __ATOMIC_RELAXED) != place;
}

/* Opening. */

static int sync_segments(void *context)
{
    struct block_store *store = context;
    int64_t begin_ns = clock_mono_ns();
    int rc;

    if (block_store_has_failed(store)) {
        return -EIO;
    }
    direct_io_begin_sync(&store->direct);
    rc = segment_set_sync(&store->set);
    direct_io_end_sync(&store->direct);
    metric_calls_add(&store->syncs, rc, clock_mono_ns() - begin_ns);
    if (rc < 0 && rc != -ENOMEM) {
        block_store_fail(store, "sync", rc);
        rc = -EIO;
    }
    return rc;
}

static void init_parts(struct block_store *store,
                       const struct block_store_options *options,
                       int segments_fd)
{
    uint32_t size =
        options->segment_size > 0 ? options->segment_size : SEGMENT_SIZE_MAX;

    store->disk = options->disk != nullptr ? options->disk : disk_system();
    segment_set_init(&store->set, segments_fd, size, store->disk);
    direct_io_init(&store->direct, segments_fd);
    reclaim_queue_init(&store->reclaim);
    pending_init(&store->pending);
    erase_tracker_init(&store->erase_tracker);
    (void)pthread_mutex_init(&store->deleted.lock, nullptr);
    disk_scheduler_init(&store->scheduler, clock_mono_ns);
    group_sync_init(&store->sync, sync_segments, store);
    (void)pthread_rwlock_init(&store->placement_lock, nullptr);
    (void)pthread_mutex_init(&store->index_lock, nullptr);
    (void)pthread_mutex_init(&store->totals_lock, nullptr);
    (void)pthread_mutex_init(&store->eraser.lock, nullptr);
}

static void close_parts(struct block_store *store)
{
    group_sync_close(&store->sync);
    disk_scheduler_close(&store->scheduler);
    erase_tracker_close(&store->erase_tracker);
    (void)pthread_mutex_destroy(&store->deleted.lock);
    pending_close(&store->pending);
    segment_set_close(&store->set);
    row_cache_close(&store->rows);
    space_close(&store->space);
    (void)pthread_mutex_destroy(&store->aside.lock);
    (void)pthread_mutex_destroy(&store->index_lock);
    (void)pthread_mutex_destroy(&store->totals_lock);
    (void)pthread_mutex_destroy(&store->eraser.lock);
    (void)pthread_rwlock_destroy(&store->placement_lock);
}

static int open_directories(struct block_store *store,
                            const struct block_store_options *options)
{
    int segments_fd;
    int rc;

    store->dir_fd = open(options->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (store->dir_fd < 0) {
        return -errno;
    }
    if (mkdirat(store->dir_fd, "segments", 0700) < 0 && errno != EEXIST) {
        return -errno;
    }
    if (fsync(store->dir_fd) < 0) {
        return -errno;
    }
    rc = space_identity(store->dir_fd, &store->filesystem);
    if (rc < 0) {
        return rc;
    }
    segments_fd =
        openat(store->dir_fd, "segments", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (segments_fd < 0) {
        return -errno;
    }
    init_parts(store, options, segments_fd);
    rc = space_init(&store->space, store->dir_fd, options->reserve);
    (void)pthread_mutex_init(&store->aside.lock, nullptr);
    store->space.aside = &store->aside;
    if (rc == 0) {
        rc = row_cache_init(&store->rows, ROW_CACHE_SLOTS);
    }
    if (rc < 0) {
        close_parts(store);
    }
    return rc;
}

/* Errors: also -EBADMSG the index does not belong to the segments */
static int open_matching_index(struct block_store *store,
                               bool is_new,
                               struct errmsg *msg)
{
    int rc = block_index_open(store->index_path, &store->index, msg);

    if (rc != 0 || !store->is_index_apart) {
        return rc;
    }
    rc = index_stamp_attach(store->index, store->dir_fd, is_new);
    if (rc != 0) {
        errmsg_set(msg, "cannot stamp the block index %s: %s",
                   store->index_path, err_text(rc));
        block_index_close(store->index, false);
        store->index = nullptr;
    }
    return rc;
}

static int open_new_index(struct block_store *store, struct errmsg *msg)
{
    int rc = block_index_discard(store->index_path);

    if (rc < 0) {
        errmsg_set(msg, "cannot delete the damaged index %s: %s",
                   store->index_path, err_text(rc));
        return rc;
    }
    return open_matching_index(store, true, msg);
}

/* Replace a variable, and return its old value. */
static int exchange_variable(struct block_store *store,
                             uint32_t id,
                             uint64_t value,
                             uint64_t *ret_old)
{
    int rc = block_store_get_variables(store, id, 1, ret_old);

    return rc == 0 && *ret_old != value
               ? block_store_set_variables(store, id, &value, 1)
               : rc;
}

/* The index names this instance before recovery removes the evidence of a loss.
 * A start that is interrupted thus continues no earlier instance. */
static int recover(struct block_store *store, bool is_new, struct errmsg *msg)
{
    int rc = exchange_variable(store, VAR_CLOSED, 0, &store->previous);

    if (rc == 0) {
        rc = exchange_variable(store, VAR_OPENED, store->instance,
                               &store->last_instance);
    }
    if (rc == 0) {
        rc = block_aside_load(store);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot update the block index %s: %s",
                   store->index_path, err_text(rc));
        return rc;
    }
    rc = recovery_run(store, is_new, msg);
    if (store->has_lost_blocks) {
        store->previous = 0;
    }
    return rc;
}

/* Open or create the index, and reconcile it with the segments. */
static int open_index(struct block_store *store, struct errmsg *msg)
{
    struct stat status;
    bool is_new = stat(store->index_path, &status) < 0 && errno == ENOENT;
    int rc = 0;

    if (is_new) {
        rc = block_index_discard(store->index_path);
    }
    if (rc == 0) {
        rc = open_matching_index(store, is_new, msg);
    }
    if (rc == -EBADMSG) {
        log_warn("block index is damaged, rebuilding it path=%s",
                 store->index_path);
        is_new = true;
        rc = open_new_index(store, msg);
    }
    if (rc < 0) {
        return rc;
    }
    rc = recover(store, is_new, msg);
    if (rc < 0 && store->index_broken) {
        block_index_close(store->index, false);
        store->index = nullptr;
        store->index_broken = false;
        store->failure = 0;
        rc = open_new_index(store, msg);
        if (rc == 0) {
            rc = recover(store, true, msg);
        }
    }
    return rc;
}

static void store_free(struct block_store *store)
{
    if (store->dir_fd >= 0) {
        (void)close(store->dir_fd);
    }
    free(store->index_path);
    free(store);
}

/* Allocate a store and open its directories. */
static int store_new(const struct block_store_options *options,
                     struct block_store **ret_store,
                     struct errmsg *msg)
{
    struct block_store *store = calloc(1, sizeof *store);
    int rc = -ENOMEM;

    if (store != nullptr) {
        store->dir_fd = -1;
        store->is_index_apart = options->index != nullptr;
        if ((store->is_index_apart
                 ? asprintf(&store->index_path, "%s", options->index)
                 : asprintf(&store->index_path, "%s/index.db", options->dir)) <
            0) {
            store->index_path = nullptr;
        } else {
            store->instance = random_id();
            rc = open_directories(store, options);
        }
    }
    if (rc < 0) {
        errmsg_set(msg, "cannot open the block store in %s: %s", options->dir,
                   err_text(rc));
        if (store != nullptr) {
            store_free(store);
        }
        return rc;
    }
    *ret_store = store;
    return 0;
}

/* The workers wake each other from transactions, so none may run yet. */
static int start_workers(struct block_store *store)
{
    int rc;

    LOCK_GUARD(&store->index_lock);
    rc = block_flusher_start(store);
    if (rc == 0) {
        rc = block_eraser_start(store);
    }
    return rc;
}

int block_store_open(const struct block_store_options *options,
                     struct block_store **ret_store,
                     struct errmsg *msg)
{
    struct block_store *store;
    int rc;

    if (options->segment_size > SEGMENT_SIZE_MAX ||
        (options->segment_size > 0 &&
         options->segment_size < 2 * RECORD_PAYLOAD_MAX)) {
        errmsg_set(msg,
                   "invalid segment size %u: it must be from 2 MiB to 256 MiB",
                   options->segment_size);
        return -EINVAL;
    }
    rc = store_new(options, &store, msg);
    if (rc < 0) {
        return rc;
    }
    rc = recovery_find_segments(store, msg);
    if (rc == 0) {
        rc = open_index(store, msg);
    }
    if (rc == 0) {
        rc = start_workers(store);
    }
    if (rc < 0) {
        worker_stop(&store->flusher.worker);
        close_parts(store);
        block_index_close(store->index, false);
        store_free(store);
        return rc;
    }
    *ret_store = store;
    return 0;
}

void block_store_prepare_exit(struct block_store *store)
{
    int rc = __atomic_load_n(&store->index_broken, __ATOMIC_ACQUIRE)
                 ? block_index_discard(store->index_path)
                 : 0;

    if (rc < 0) {
        log_error("cannot delete the damaged index path=%s error=%s",
                  store->index_path, err_text(rc));
    }
}

void block_store_close(struct block_store *store)
{
    bool has_grown;
    bool clean;

    if (store == nullptr) {
        return;
    }
    worker_stop(&store->flusher.worker);
    (void)segment_set_close_runs(&store->set, false);
    block_eraser_stop(store);
    clean = block_store_sync(store) == 0 && index_tx_flush(store) == 0 &&
            block_aside_save(store, &has_grown) == 0 &&
            block_store_set_variables(store, VAR_CLOSED, &store->instance, 1) ==
                0 &&
            block_index_sync(store->index) == 0;
    close_parts(store);
    block_index_close(store->index, clean);
    block_store_prepare_exit(store);
    store_free(store);
}

int block_store_sync(struct block_store *store)
{
    return group_sync_wait(&store->sync);
}

bool block_store_is_sync_due(const struct block_store *store)
{
    return store->set.is_sync_due;
}

const struct metric_calls *block_store_syncs(const struct block_store *store)
{
    return &store->syncs;
}

uint64_t block_store_instance(const struct block_store *store)
{
    return store->instance;
}

uint64_t block_store_previous_instance(const struct block_store *store)
{
    return store->previous;
}

void block_store_get_history(struct block_store *store,
                             struct block_history *ret_history)
{
    *ret_history = (struct block_history){
        .last_instance = store->last_instance,
        .intact_end = store->intact_end,
        .log_end = segment_set_end_place(&store->set),
    };
}

uint64_t block_store_next_place(struct block_store *store)
{
    return segment_set_next_place(&store->set);
}

struct disk_scheduler *block_store_scheduler(struct block_store *store)
{
    return &store->scheduler;
}

/* The range of a listing, by key or by place. */
struct range {
    const struct block_key *after_key; /* borrowed; NULL: from the first */
    uint64_t after_place;
    bool by_place;
    bool damaged; /* by place: only damaged blocks */
};

static int list_range(struct block_store *store,
                      const struct range *range,
                      size_t limit,
                      struct block_info *ret_blocks,
                      size_t *ret_n)
{
    struct index_row *rows = calloc(limit + 1, sizeof *rows);
    size_t n = 0;
    int rc;

    if (rows == nullptr) {
        return -ENOMEM;
    }
    rc = index_tx_flush(store);
    if (rc == 0 && range->by_place) {
        rc = block_index_walk(store->index, range->after_place, range->damaged,
                              limit, rows, &n);
    } else if (rc == 0) {
        rc = block_index_list(store->index, range->after_key, limit, rows, &n);
    }
    rc = block_store_index_result(store, rc);
    for (size_t i = 0; i < n; i++) {
        ret_blocks[i] = (struct block_info){ rows[i].key, rows[i].place,
                                             rows[i].length, rows[i].damage };
    }
    free(rows);
    if (rc == 0) {
        *ret_n = n;
    }
    return rc;
}

int block_store_list(struct block_store *store,
                     const struct block_key *after,
                     size_t limit,
                     struct block_info *ret_blocks,
                     size_t *ret_n)
{
    const struct range range = { .after_key = after };

    return list_range(store, &range, limit, ret_blocks, ret_n);
}

int block_store_walk(struct block_store *store,
                     uint64_t after,
                     bool damaged,
                     size_t limit,
                     struct block_info *ret_blocks,
                     size_t *ret_n)
{
    const struct range range = { .after_place = after,
                                 .by_place = true,
                                 .damaged = damaged };

    return list_range(store, &range, limit, ret_blocks, ret_n);
}

static uint64_t index_size(const struct block_store *store)
{
    static const char *const names[] = { "index.db", "index.db-wal" };
    struct stat status;
    uint64_t bytes = 0;

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (fstatat(store->dir_fd, names[i], &status, 0) == 0) {
            bytes += (uint64_t)status.st_blocks * 512;
        }
    }
    return bytes;
}

static void get_counts(const struct block_store *store,
                       struct block_counts *ret_counts)
{
    const struct block_counts *counts = &store->counts;

    *ret_counts = (struct block_counts){
        .puts = __atomic_load_n(&counts->puts, __ATOMIC_RELAXED),
        .put_bytes = __atomic_load_n(&counts->put_bytes, __ATOMIC_RELAXED),
        .gets = __atomic_load_n(&counts->gets, __ATOMIC_RELAXED),
        .get_bytes = __atomic_load_n(&counts->get_bytes, __ATOMIC_RELAXED),
        .deletes = __atomic_load_n(&counts->deletes, __ATOMIC_RELAXED),
    };
}

int block_store_stats(struct block_store *store,
                      struct block_store_stats *ret_stats)
{
    struct space_usage space;
    int rc = space_measure(&store->space, &space);

    if (rc < 0) {
        return rc;
    }
    *ret_stats = (struct block_store_stats){
        .total = space.total,
        .available = space.available,
        .headroom = space.headroom,
        .reserve = store->space.reserve,
        .used = segment_set_allocated(&store->set) + index_size(store),
        .filesystem = store->filesystem,
        .instance = store->instance,
    };
    get_counts(store, &ret_stats->counts);
    LOCK_GUARD(&store->totals_lock);
    ret_stats->n_blocks = store->n_blocks;
    ret_stats->block_bytes = store->block_bytes;
    pending_add_totals(&store->pending, &ret_stats->n_blocks,
                       &ret_stats->block_bytes);
    return 0;
}
