/* The flush entry points: grouping files into batches, and reporting errors to
 * the right callers. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

#include "client/file/flush_batch.h"

/* Bounds of one commit. */
#define BATCH_EXTENTS_MAX 16384u
#define BATCH_INLINE_MAX  (1u << 20)

/* Attempts of one flush: the file and the session may have changed, and its
 * objects may have been refused. */
#define ATTEMPTS_MAX 6u

/* How often a wait for a flush_lock checks whether its holder has stalled. */
#define LOCK_POLL_MS 50

/* Pauses while a shard expires a lost session: twice as long as that takes.
 * They also serve to wait for the map after a file has moved to another shard.
 */
#define PAUSE_MS  250
#define PAUSES_MS 30000

/* An fsync waits for the *backlog*, the data of closed files. While fsyncs come
 * at most SYNC_GAP_MS apart, a close commits a backlog that has reached either
 * bound. */
#define SYNC_GAP_MS       2000
#define BACKLOG_SIZE_MAX  (768u << 10)
#define BACKLOG_FILES_MAX 64u

bool file_error_is_transient(int rc)
{
    return rc == -ETIMEDOUT || rc == -EHOSTUNREACH || rc == -EINTR;
}

/* The errno for applications. */
static int user_error(int rc)
{
    return rc == FLUSH_POSTPONED ||
                   (rc != -ENOENT && flush_error_is_permanent(rc))
               ? -EIO
               : rc;
}

int file_flush_combine(int first_rc, int rc)
{
    return first_rc == 0 || file_error_is_transient(rc) ||
                   (rc == FLUSH_POSTPONED && !file_error_is_transient(first_rc))
               ? rc
               : first_rc;
}

/* Whether the data has been refused, or its nodes have timed out. It may then
 * be retried for any length of time, so it becomes late (W3). A mere stall does
 * not count, or a brief outage would fail the writers of a shared file. */
static bool cannot_be_stored(const struct flush_item *item)
{
    return item->rc == -ENOSPC || item->rc == -EDQUOT ||
           (item->rc == FLUSH_STALLED && item->file->put_error != 0);
}

/* Flush the items, and record whether commits currently succeed. */
static void run(struct file_store *store,
                struct flush_item *items,
                size_t n,
                enum flush_how how,
                enum log_wait wait)
{
    flush_batch_run(store, items, n, how, wait);
    for (size_t i = 0; i < n; i++) {
        int rc = items[i].rc;

        if (cannot_be_stored(&items[i])) {
            file_set_late(items[i].file);
        }
        if ((items[i].is_taken || rc != 0) && !items[i].is_dropped) {
            store->is_failing =
                rc != 0 && rc != -ERESTART && !flush_error_is_permanent(rc);
        }
    }
}

/* Flush until the result is one for the caller. */
static void repeat(struct flush_item *item,
                   enum flush_how how,
                   enum log_wait wait)
{
    struct file *file = item->file;
    struct backoff backoff = backoff_until(INT64_MAX, PAUSE_MS);

    for (unsigned i = 0; i < ATTEMPTS_MAX;) {
        *item = (struct flush_item){ .file = file,
                                     .must_sync = i > 0 || item->was_refused,
                                     .was_refused = item->was_refused };
        run(file->store, item, 1, how, wait);
        if (item->rc == -EBUSY) {
            backoff.deadline_ms =
                MIN(backoff.deadline_ms, clock_mono_ms() + PAUSES_MS);
            if (backoff_wait(&backoff) == 0) {
                continue;
            }
            item->rc = -ETIMEDOUT;
        }
        if (item->rc == -ERESTART) {
            i++;
        } else if (!objio_must_retry(file->store->config.objio, item->rc)) {
            return;
        }
    }
    item->rc = -EIO;
}

/* As file_flush_held(), with the shard's own errors. */
static int flush_one(struct file *file, enum flush_how how, enum log_wait wait)
{
    struct flush_item item = { .file = file };

    repeat(&item, how, wait);
    assert(item.rc != FLUSH_STALLED || !item.is_promised); /* W1 */
    if (item.rc != 0 && item.rc != FLUSH_POSTPONED &&
        (item.is_promised || !item.is_taken) &&
        !file_error_is_transient(item.rc) &&
        !flush_error_is_permanent(item.rc)) {
        file_promise_refused(file, item.rc);
    }
    return item.rc;
}

int file_flush_held(struct file *file)
{
    return user_error(flush_one(file, FLUSH_COMMIT, LOG_WAIT_FULL));
}

/* Record the error for the file's next caller. */
static void note_error(struct file *file, int rc)
{
    LOCK_GUARD(&file->lock);
    if (flush_error_is_permanent(rc)) {
        file->lost_error = user_error(rc);
    } else if (rc != -EINTR && rc != FLUSH_STALLED &&
               rc != FLUSH_POSTPONED) { /* those concern only this caller */
        file->put_error = rc;
    }
}

/* Whether to flush a file again on its own, after its batch. The error of a
 * batch does not identify the file. A full shard accepts the commit that frees
 * the blocks of a removed file, unless other data comes with it. */
static bool needs_own_flush(const struct flush_item *item)
{
    int rc = item->rc;

    return rc == -ERESTART || rc == FLUSH_POSTPONED || rc == -EBUSY ||
           flush_error_is_permanent(rc) ||
           (rc == -ENOSPC && item->is_dropped) ||
           (rc != 0 && item->is_pinned && !file_error_is_transient(rc)) ||
           objio_must_retry(item->file->store->config.objio, rc);
}

/* Flush the files of the items, whose flush_locks are held. Returns -ERESTART
 * if the session was lost, because late data is grouped differently. */
static int flush_batch(struct file_store *store,
                       struct flush_item *items,
                       size_t n,
                       enum flush_how how)
{
    uint64_t number = session_number(store->config.session);
    int batch_rc = 0;

    if (n > 1) {
        run(store, items, n, how, LOG_WAIT_BRIEF);
        if (session_number(store->config.session) != number) {
            return -ERESTART;
        }
    }
    for (size_t i = 0; i < n; i++) {
        int rc = items[i].rc;

        if (n == 1 || needs_own_flush(&items[i])) {
            rc =
                file_error_is_transient(batch_rc) || batch_rc == FLUSH_POSTPONED
                    ? batch_rc
                    : flush_one(items[i].file, how, LOG_WAIT_BRIEF);
        }
        if (rc != 0) {
            note_error(items[i].file, rc);
        }
        batch_rc = file_flush_combine(
            batch_rc, rc == FLUSH_POSTPONED ? rc : user_error(rc));
    }
    return batch_rc;
}

/* What files add to a commit. */
struct load {
    uint32_t policy; /* of their bytes: what is short shares an object */
    size_t n_extents;
    size_t inline_size;
};

/* The batch's load with the file added. */
static struct load add_load(struct file *file, const struct load *load)
{
    struct load sum = *load;

    LOCK_GUARD(&file->lock);
    sum.n_extents += file->active.map.count + file->active.holes.count + 1;
    sum.inline_size += file->active.small_size;
    if (file->active.n_objects > 0 &&
        MAX(file->syncs_until_ms, file->urgent_until_ms) > clock_mono_ms()) {
        sum.inline_size += MIN(file->active.map.bytes, FILE_INLINE_WRITE_MAX);
    }
    sum.policy = file->log_policy;
    return sum;
}

static bool is_too_much(const struct load *load)
{
    return load->n_extents > BATCH_EXTENTS_MAX ||
           load->inline_size > BATCH_INLINE_MAX;
}

/* A batch being assembled. */
struct choice {
    struct flush_item *items; /* borrowed */
    size_t n_items;
    struct load load;
    uint64_t oldest;     /* `since` of its files */
    uint64_t limit;      /* files that became dirty later are excluded */
    uint64_t skipped;    /* another such limit: `since` of the skipped files */
    uint64_t last;       /* for file_order_freeze() */
    bool is_interleaved; /* one of its files is */
    bool may_wait; /* for a busy file, which an interleaved one may follow */
};

/* The file's flush_lock is held. Returns false, and releases it, if the file is
 * skipped. */
static bool choose(struct choice *choice, struct file *file)
{
    uint64_t since = file->since;

    if (!file_order_freeze(file, choice->last)) {
        (void)pthread_mutex_unlock(&file->flush_lock);
        return false;
    }
    choice->is_interleaved |= file->order.is_interleaved;
    if (since < choice->oldest || file->order.is_interleaved) {
        choice->oldest = MIN(choice->oldest, since);
        choice->limit =
            session_message_limit(file->store->config.session, file->ino,
                                  choice->oldest, choice->is_interleaved);
    }
    choice->load = add_load(file, &choice->load);
    choice->items[choice->n_items++] = (struct flush_item){ .file = file };
    return true;
}

/* Lock one more file of the batch's shard.
 * Errors: -EBUSY another thread has it; -EAGAIN it belongs to another pool or
 * policy; -E2BIG the batch ends before it */
static int lock_next(const struct choice *choice, struct file *file)
{
    struct load sum = add_load(file, &choice->load);
    uint64_t since = file->since;

    if (since != OP_POSITION_NONE &&
        since > MIN(choice->limit, choice->skipped)) {
        return -E2BIG;
    }
    if (file_pool(file) != file_pool(choice->items[0].file) ||
        sum.policy != choice->load.policy) {
        return -EAGAIN;
    }
    if (is_too_much(&sum)) {
        return -E2BIG;
    }
    return pthread_mutex_trylock(&file->flush_lock) == 0 ? 0 : -EBUSY;
}

bool file_lock_unless_stalled(struct file *file)
{
    struct file_store *store = file->store;
    bool is_stalled = false;
    int64_t until_ms = clock_mono_ms();

    while (!is_stalled && !clock_mutex_lock(&file->flush_lock, until_ms)) {
        (void)pthread_mutex_lock(&file->lock);
        is_stalled = file->storing_since_ms != 0 &&
                     file_store_is_stalled(store, file->storing_since_ms);
        if (is_stalled) {
            assert(file->promised == 0); /* W1 */
            file_left_behind_locked(file);
            file_order_release_locked(file);
        }
        (void)pthread_mutex_unlock(&file->lock);
        until_ms = clock_mono_ms() + LOCK_POLL_MS;
    }
    return !is_stalled;
}

/* In reverse, so that a thread that waits for the first finds all unlocked. */
static void unlock_batch(const struct flush_item *items, size_t n)
{
    while (n > 0) {
        (void)pthread_mutex_unlock(&items[--n].file->flush_lock);
    }
}

/* Choose files of one pool and policy for a batch, and lock them. Blocks only
 * for the first file's lock. No file overtakes an older one of its shard, so
 * that a crash loses only the latest writes. Entries that have stalled are set
 * to NULL. Returns the entry of a busy file that the batch needs, or NULL. */
static struct file **try_batch(struct file **files,
                               size_t n,
                               struct choice *choice,
                               bool *ret_has_stalled)
{
    uint32_t shard = 0;

    for (size_t i = 0; i < n && choice->n_items < FLUSH_FILES_MAX; i++) {
        struct file *file = files[i];
        int rc = 0;

        if (file == NULL ||
            (choice->n_items > 0 && file_shard(file) != shard)) {
            continue;
        }
        if (choice->n_items == 0 && !file_lock_unless_stalled(file)) {
            files[i] = NULL;
            *ret_has_stalled = true;
            continue;
        }
        if (choice->n_items == 0) {
            shard = file_shard(file);
        } else {
            rc = lock_next(choice, file);
        }
        if (rc == 0) {
            files[i] = choose(choice, file) ? file : NULL;
        } else if (rc == -EBUSY && choice->is_interleaved && choice->may_wait) {
            return &files[i];
        } else if (rc == -E2BIG || file->order.hold != HOLD_NONE) {
            break;
        } else {
            uint64_t since = file->since;

            choice->skipped = MIN(choice->skipped, since);
        }
    }
    return NULL;
}

/* As try_batch(), waiting for busy files. The chosen entries are set to NULL.
 */
static size_t choose_batch(const struct file_list *left,
                           struct flush_item *ret_items,
                           bool *ret_has_stalled)
{
    for (size_t n_waits = 0;; n_waits++) {
        struct choice choice = { .items = ret_items,
                                 .oldest = OP_POSITION_NONE,
                                 .limit = OP_POSITION_NONE,
                                 .skipped = OP_POSITION_NONE,
                                 .last = left->last,
                                 .may_wait = n_waits < ATTEMPTS_MAX };
        struct file **busy =
            try_batch(left->files, left->n, &choice, ret_has_stalled);

        if (busy == NULL) {
            for (size_t i = 0, n = 0; n < choice.n_items; i++) {
                if (left->files[i] == ret_items[n].file) {
                    left->files[i] = NULL;
                    n++;
                }
            }
            return choice.n_items;
        }
        unlock_batch(ret_items, choice.n_items);
        if (file_lock_unless_stalled(*busy)) {
            (void)pthread_mutex_unlock(&(*busy)->flush_lock);
        } else {
            *busy = NULL;
            *ret_has_stalled = true;
        }
    }
}

int file_flush_many(struct file_store *store,
                    const struct file_list *list,
                    enum flush_how how)
{
    struct flush_item items[FLUSH_FILES_MAX];
    struct file_list left = *list;
    bool has_stalled = false;
    size_t n_items;
    int first_rc = 0;

    left.files = calloc(list->n + 1, sizeof(struct file *));
    if (left.files == NULL) {
        return -ENOMEM;
    }
    memcpy(left.files, list->files, list->n * sizeof(struct file *));
    while ((n_items = choose_batch(&left, items, &has_stalled)) > 0) {
        uint32_t pool = file_pool(items[0].file);
        int rc = flush_batch(store, items, n_items, how);

        unlock_batch(items, n_items);
        if (rc == -ERESTART) {
            memcpy(left.files, list->files, left.n * sizeof(struct file *));
            continue;
        }
        /* The shard is unreachable: its other files would time out as well. */
        for (size_t i = 0; file_error_is_transient(rc) && i < left.n; i++) {
            if (left.files[i] != NULL && file_pool(left.files[i]) == pool) {
                left.files[i] = NULL;
            }
        }
        first_rc = file_flush_combine(first_rc, rc);
        if (rc == FLUSH_POSTPONED) {
            break; /* later files must not overtake that one */
        }
    }
    free(left.files);
    return file_flush_combine(first_rc, has_stalled ? FLUSH_STALLED : 0);
}

/* With the shard's own errors. `last`: for file_order_freeze(). */
static int flush_alone(struct file *file, uint64_t last, enum flush_how how)
{
    LOCK_GUARD(&file->flush_lock);
    return file_order_freeze(file, last) ? flush_one(file, how, LOG_WAIT_FULL)
                                         : 0;
}

int file_flush_waiting(struct file *file, uint64_t last, enum flush_how how)
{
    int rc = flush_alone(file, last, how);

    if (rc != 0) {
        note_error(file, rc);
    }
    return user_error(rc);
}

/* ---------------------------------------------------------- one file's own */

/* With the shard's own errors. No lock is held. */
static int flush_in_order(struct file *file, enum flush_how how)
{
    int rc = FLUSH_POSTPONED;

    for (unsigned i = 0; i < ATTEMPTS_MAX && rc == FLUSH_POSTPONED; i++) {
        uint64_t last;

        rc = file_store_commit_older(file, &last);
        if (rc == 0) {
            rc = flush_alone(file, last, how);
        }
    }
    return rc;
}

/* Flush, and report any error to the caller, including earlier background
 * errors. */
static int flush_and_report(struct file *file, enum flush_how how)
{
    uint64_t number = file->order.write_number;
    int rc = user_error(flush_in_order(file, how));
    int earlier_rc;

    (void)atomic_compare_exchange_strong(&file->order.write_number, &number, 0);
    LOCK_GUARD(&file->lock);
    state_move(&file_age_machine, &file->age_state, AGE_OLD);
    earlier_rc = file->is_gone ? -EIO : file->lost_error;
    file->lost_error = 0;
    /* Data that failed earlier is now stored, or `rc` has the error. */
    file->put_error = 0;
    return rc != 0 ? rc : earlier_rc;
}

int file_flush(struct file *file)
{
    return flush_and_report(file, FLUSH_COMMIT);
}

int file_flush_keep_errors(struct file *file)
{
    int rc = flush_in_order(file, FLUSH_COMMIT);

    if (flush_error_is_permanent(rc)) {
        note_error(file, rc);
    }
    return user_error(rc);
}

void file_expect_sync(struct file *file)
{
    struct file_store *store = file->store;
    int64_t now_ms = clock_mono_ms();

    file->syncs_until_ms = now_ms + SYNC_GAP_MS;
    if (store->promised > file->promised || now_ms < store->eager_until_ms) {
        if (now_ms - store->delayed_ms < SYNC_GAP_MS) {
            store->eager_until_ms = now_ms + SYNC_GAP_MS;
        }
        store->delayed_ms = now_ms;
    }
}

static void limit_backlog(struct file_store *store, uint32_t shard)
{
    if (clock_mono_ms() < store->eager_until_ms &&
        (store->promised >= BACKLOG_SIZE_MAX ||
         store->n_left >= BACKLOG_FILES_MAX)) {
        int rc = file_store_commit(store, shard);

        (void)rc; /* as in writeback, each file's next caller gets its error */
    }
}

int file_close(struct file *file)
{
    bool is_promised;
    int rc = file->since != OP_POSITION_NONE && file->order.hold == HOLD_NONE
                 ? session_order_await_turn(file->store->config.session,
                                            file_shard(file))
                 : 0;

    if (file_error_is_transient(rc)) {
        return rc;
    }
    (void)pthread_mutex_lock(&file->lock);
    is_promised = file_promise_locked(file);
    if (is_promised) {
        file->is_closed = true;
        file_mark_closed_dirty_locked(file);
        file_record_locked(file);
        rc = file_take_error_locked(file);
    }
    (void)pthread_mutex_unlock(&file->lock);
    if (!is_promised) {
        return file_flush(file);
    }
    limit_backlog(file->store, file_shard(file));
    return rc;
}

int file_commit_deferred_attr(struct file *file)
{
    struct file_set set;

    file_deferred_attr(file, &set);
    return set.valid != 0 ? user_error(flush_in_order(file, FLUSH_COMMIT)) : 0;
}

int file_fsync(struct file *file)
{
    int rc = flush_and_report(file, FLUSH_INLINE);

    if (rc != 0) {
        return rc;
    }
    file_compact(file, false);
    /* Also sync the blocks that were committed without a sync. */
    rc = unsynced_sync(&file->store->unsynced, file->ino);
    if (rc == -EIO) {
        LOCK_GUARD(&file->lock);
        file->n_losses++;
    }
    return rc;
}

int file_sync_to_replace(struct file *file)
{
    int rc = file_fsync(file);

    return rc != 0 ? rc
                   : unsynced_sync_strict(&file->store->unsynced, file->ino);
}

/* Defer the commit of a new and small file. On success,
 * data that could not be committed in this way is still pending. */
static int defer_commit(struct file *file)
{
    struct flush_item item = { .file = file };
    bool is_new;

    LOCK_GUARD(&file->flush_lock);
    (void)pthread_mutex_lock(&file->lock);
    is_new = file_is_new_locked(file) &&
             pending_logged_bytes(&file->active) <= FILE_INLINE_WRITE_MAX;
    (void)pthread_mutex_unlock(&file->lock);
    if (is_new) {
        run(file->store, &item, 1, FLUSH_DEFER, LOG_WAIT_BRIEF);
    }
    return item.rc == -ERESTART ? 0 : user_error(item.rc);
}

int file_prepare_replace(struct file *file, uint64_t *ret_version)
{
    int rc = defer_commit(file);

    if (rc == 0) {
        rc = file_sync_to_replace(file);
    }
    LOCK_GUARD(&file->lock);
    *ret_version = file_has_attr_locked(file) ? file->attr.data_version : 0;
    return rc;
}

void file_store_commit_rejected(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);

    if (file == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&file->lock);
    file_discarded_locked(file, file->attr.allocated,
                          "the shard rejected the deferred commit");
    file->lost_error = -EIO;
    file_drop_attr_locked(file);
    (void)pthread_mutex_unlock(&file->lock);
    file_put(file);
}
