#include "gateway/events/default_lock.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/worker.h"

#include "gateway/bucket/dir_scan.h"
#include "gateway/events/closed_files.h"
#include "gateway/events/handlers.h"
#include "gateway/events/progress.h"
#include "gateway/lock/handlers.h"
#include "gateway/protocol/date.h"
#include "gateway/store/retention.h"

/* Of the progress. No webhook can have this name. */
#define NAME ".default retention"

constexpr int POLL_MS = 500;     /* for a turn */
constexpr int SEARCH_MS = 30000; /* for the first or last default retention */
constexpr int READ_MS = 100;
constexpr int SAVE_MS = 5000;
constexpr int IDLE_SAVE_MS = 600000;
constexpr int WARN_PERIOD_MS = 60000;

/* How much older than its commit the ctime of a change may be. */
constexpr int64_t COMMIT_DELAY_NS = 300 * NS_PER_S;

struct default_lock {
    struct store *store; /* borrowed */
    int64_t day_ms;
    int64_t next_search_ms;
    struct log_limit warnings;
    struct worker worker;
};

/* The time for which one gateway follows the feed. */
struct turn {
    struct default_lock *lock; /* borrowed */
    struct closed_files files;
    uint64_t progress_ino;
    int64_t complete_ns; /* as in Progress */
    int64_t saved_ms;
};

static int find_start(struct arena *arena,
                      const struct store *store,
                      Gabion__S3__NotificationStart **ret_start)
{
    static char name[] = NAME;
    const struct webhook listener = {
        .name = name,
        .keep_ms = (int64_t)FEED_KEEP_S_MAX * MS_PER_S,
    };

    return progress_find_start(arena, store, &listener, ret_start);
}

static int begin(struct store *store)
{
    Gabion__S3__NotificationStart *start;
    struct arena arena = { 0 };
    int rc = find_start(&arena, store, &start);

    if (rc == 0) {
        rc = progress_note_rules(store, NAME, start, false);
    }
    arena_close(&arena);
    return rc;
}

int default_lock_begin(struct store *store, const Gabion__S3__Bucket *settings)
{
    return retention_has_default(settings) ? begin(store) : 0;
}

enum s3_error default_lock_mark(struct s3_request *request,
                                struct bucket *bucket,
                                void *)
{
    Gabion__S3__NotificationStart *start;
    int rc;

    if (!retention_has_default(bucket->settings)) {
        return S3_OK;
    }
    rc = find_start(request->arena, request->store, &start);
    if (rc == 0) {
        bucket->settings->retention_cursor = start->cursor;
    }
    return s3_fail_errno(request, rc);
}

enum s3_error handle_put_object_lock_with_mounts(struct s3_request *request)
{
    enum s3_error error =
        put_object_lock_configuration(request, default_lock_mark);
    struct bucket *bucket = nullptr;

    if (error == S3_OK) {
        error = bucket_load(request, request->bucket->name, &bucket);
    }
    return error != S3_OK
               ? error
               : s3_fail_errno(request, default_lock_begin(request->store,
                                                           bucket->settings));
}

/* Find out whether a bucket has a default retention. Unless `turn` is NULL,
 * also add the files that have changed in those since it was complete. */
static int search(struct default_lock *lock, struct turn *turn, bool *ret_has)
{
    struct dir_scan scan = { .client = lock->store->client };
    const struct fs_list_entry *entry;
    int rc = store_find_root(lock->store, &scan.directory);

    *ret_has = false;
    lock->next_search_ms = clock_mono_ms() + SEARCH_MS;
    while (rc == 0 && (turn != nullptr || !*ret_has) &&
           (entry = dir_scan_next(&scan)) != nullptr) {
        bool has = false;

        rc = closed_files_covers(lock->store, entry->name, &has);
        if (has && turn != nullptr) {
            rc = closed_files_scan(&turn->files, entry->name, entry->info.ino,
                                   turn->complete_ns);
        }
        *ret_has |= has;
    }
    return dir_scan_close(&scan, rc);
}

/* With too many waiting files, the older progress stays in force. */
static int save(struct turn *turn, struct arena *arena, struct progress *loaded)
{
    struct closed_files *files = &turn->files;
    Gabion__S3__Progress *stored = loaded->stored;
    int rc;

    turn->saved_ms = clock_mono_ms();
    if (files->waiting.size > FS_ANNOTATION_MAX / 2) {
        return 0;
    }
    stored->cursor = feed_cursor(files->feed);
    if (stored->cursor == nullptr) {
        return -ENOMEM;
    }
    arena_defer(arena, free, stored->cursor);
    stored->complete_ns = turn->complete_ns;
    stored->has_gap = files->has_gap;
    open_changes_list(&files->waiting, arena, stored);
    rc = progress_store(files->store, loaded);
    files->is_dirty &= rc != 0;
    return rc == FS_CONDITION_FAILED || rc == -ENOSPC ? 0 : rc;
}

/* Call when the feed is up to date. The progress was loaded before the search,
 * so a concurrent begin() defeats its end. Errors: -ECANCELED it has ended */
static int catch_up(struct turn *turn, struct progress *loaded)
{
    struct default_lock *lock = turn->lock;
    bool has_gap = turn->files.has_gap;
    bool is_needed = true;
    int rc = has_gap || clock_mono_ms() >= lock->next_search_ms
                 ? search(lock, has_gap ? turn : nullptr, &is_needed)
                 : 0;

    if (rc == 0 && !is_needed) {
        char none[] = "";

        loaded->stored->cursor = none;
        loaded->stored->n_open = 0;
        rc = progress_store(lock->store, loaded);
        return rc == 0 || rc == FS_CONDITION_FAILED ? -ECANCELED : rc;
    }
    if (rc == 0) {
        turn->files.has_gap = false;
        turn->files.is_dirty |= has_gap;
        turn->complete_ns =
            MAX(turn->complete_ns, clock_real_ns() - COMMIT_DELAY_NS);
    }
    return rc;
}

/* Errors: -ECANCELED the turn is over */
static int advance(struct turn *turn, struct arena *arena)
{
    struct closed_files *files = &turn->files;
    const int64_t began_ms = clock_mono_ms();
    struct progress progress;
    int rc = progress_load(arena, files->store, NAME, &progress);

    if (rc != 0 || progress.info.ino != turn->progress_ino ||
        progress.stored->cursor[0] == '\0') {
        return rc != 0 ? rc : -ECANCELED;
    }
    rc = closed_files_read(files, began_ms + READ_MS);
    rc = rc != 0 ? rc : closed_files_lock_due(files);
    if (rc == 0 && feed_has_reached(files->feed, began_ms - POLL_MS)) {
        rc = catch_up(turn, &progress);
    }
    if (rc == 0 && feed_is_started(files->feed) &&
        began_ms >=
            turn->saved_ms + (files->is_dirty ? SAVE_MS : IDLE_SAVE_MS)) {
        rc = save(turn, arena, &progress);
    }
    return rc == 0 && worker_is_stopping(files->worker) ? -ECANCELED : rc;
}

/* The caller holds the mutex of the progress. */
static int follow(struct default_lock *lock, struct arena *arena)
{
    struct turn turn = { .lock = lock, .saved_ms = clock_mono_ms() };
    struct progress progress;
    int rc = progress_load(arena, lock->store, NAME, &progress);

    if (rc != 0) {
        return rc;
    }
    turn.progress_ino = progress.info.ino;
    turn.complete_ns = progress.stored->complete_ns;
    rc = closed_files_init(&turn.files, lock->store, &lock->worker,
                           lock->day_ms, progress.stored);
    while (rc == 0) {
        struct arena step = { 0 };

        rc = advance(&turn, &step);
        arena_close(&step);
    }
    closed_files_close(&turn.files);
    return rc == -ECANCELED ? 0 : rc;
}

static int find_work(struct default_lock *lock, struct arena *arena)
{
    struct fs_mutex *mutex = nullptr;
    struct progress progress;
    bool is_needed = false;
    uint64_t root;
    int rc = store_find_root(lock->store, &root);

    if (rc != 0 || store_is_mirrored(lock->store, root)) {
        return rc;
    }
    rc = progress_load(arena, lock->store, NAME, &progress);
    if (rc == 0 && progress.stored->cursor[0] != '\0') {
        rc = fs_whole_lock(lock->store->client, progress.info.ino, 0, false,
                           &mutex);
        rc = rc != 0 ? rc : follow(lock, arena);
        fs_whole_unlock(mutex);
        return rc == -EBUSY ? 0 : rc;
    }
    if ((rc == 0 || rc == -ENOENT) && clock_mono_ms() >= lock->next_search_ms) {
        rc = search(lock, nullptr, &is_needed);
    }
    return rc == 0 && is_needed ? begin(lock->store) : rc;
}

static int64_t run(void *context)
{
    struct default_lock *lock = context;
    struct arena arena = { 0 };
    uint64_t n_dropped;
    int rc = find_work(lock, &arena);

    arena_close(&arena);
    if (rc != 0 && rc != -ENOENT && !worker_is_stopping(&lock->worker) &&
        log_limit_allow(&lock->warnings, WARN_PERIOD_MS, &n_dropped)) {
        log_warn("cannot give the files of mounts their default retention, "
                 "will retry error=\"%s\"",
                 err_text(rc));
    }
    return POLL_MS;
}

int default_lock_start(struct store *store,
                       int64_t day_ms,
                       struct default_lock **ret_lock)
{
    struct default_lock *lock = calloc(1, sizeof *lock);
    int rc;

    if (lock == nullptr) {
        return -ENOMEM;
    }
    lock->store = store;
    lock->day_ms = day_ms;
    rc = worker_start(&lock->worker, "default-lock", run, lock, 0);
    if (rc != 0) {
        free(lock);
        return rc;
    }
    *ret_lock = lock;
    return 0;
}

void default_lock_stop(struct default_lock *lock)
{
    if (lock != nullptr) {
        worker_stop(&lock->worker);
        free(lock);
    }
}
