/* The calls that flush one file. A program's fsync takes this path:
 *
 * 1. file_fsync() reaches flush_in_order(), which first has
 *    file_store_commit_older() commit all that the file must not overtake.
 * 2. flush_alone() takes the flush_lock. Writes continue meanwhile.
 * 3. file_flush_held() and repeat() call flush_batch_run(), which stores,
 *    syncs and commits the data and leaves a result in the item.
 * 4. flush_and_report() returns that error, or else one of an earlier flush
 *    that has lost data.
 *
 * file_close() usually does none of this. It promises the data, which
 * background writeback brings to step 3 through flush_list(). If the data
 * cannot be promised, the close takes steps 1 to 4.
 *
 * flush_rule_of() decides what follows from each outcome. In this file:
 *
 * - After FLUSH_RESTART, repeat() tries again at once. After ATTEMPTS_MAX
 * attempts the call fails with -EIO.
 * - After FLUSH_NOT_READY it pauses and tries again, until it times out.
 * - After FLUSH_UNREACHABLE it tries again only on a `hard` mount.
 * - After FLUSH_POSTPONED, flush_in_order() begins again at step 1.
 * - If promised data is refused, as by a full shard, file_flush_held() stops
 *   the mount's later removals, because the data may be a copy of what they
 *   remove.
 *
 * A failed flush leaves the data pending, unless the outcome is FLUSH_LOST or
 * the data's lock has expired. A flush for another purpose does not wait behind
 * one that waits for nodes: see file_lock_unless_stalled(). */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/backoff.h"
#include "common/thread/lock_guard.h"

#include "client/file/file_impl.h"
#include "client/meta/session_journal.h"

/* Attempts of one flush: the file and the session may have changed, and its
 * objects may have been refused. */
constexpr unsigned ATTEMPTS_MAX = 6;

/* How often a wait for a flush_lock checks whether its holder has stalled. */
constexpr int LOCK_POLL_MS = 50;

/* Pauses while a shard expires a lost session: twice as long as that takes.
 * They also serve to wait for the map after a file has moved to another shard.
 */
constexpr int PAUSE_MS = 250;
constexpr int PAUSES_MS = 30000;

/* An fsync waits for the *backlog*, the data of closed files. While fsyncs come
 * at most SYNC_GAP_MS apart, a close commits a backlog that has reached either
 * bound. */
constexpr int SYNC_GAP_MS = 2000;
constexpr unsigned BACKLOG_SIZE_MAX = 768u << 10;
constexpr unsigned BACKLOG_FILES_MAX = 64;

struct flush_load file_add_load(struct file *file, struct flush_load sum)
{
    LOCK_GUARD(&file->lock);
    sum.n_extents += file->active.map.count + file->active.holes.count +
                     file->active.preallocated.count + 1;
    sum.inline_size += file->active.small_size;
    if (file->active.n_objects > 0 &&
        MAX(file->syncs_until_ms, file->urgent_until_ms) > clock_mono_ms()) {
        sum.inline_size += MIN(file->active.map.bytes, FILE_INLINE_WRITE_MAX);
    }
    return sum;
}

bool file_lock_unless_stalled(struct file *file)
{
    struct file_store *store = file->store;
    bool is_stalled = false;
    int64_t until_ms = clock_mono_ms();

    while (!is_stalled &&
           !clock_mutex_lock(&file->order.flush_lock, until_ms)) {
        (void)pthread_mutex_lock(&file->lock);
        is_stalled = file->storing_since_ms != 0 &&
                     !session_is_replay(store->config.session) &&
                     file_store_is_stalled(store, file->storing_since_ms);
        if (is_stalled) {
            assert(file->state == FILE_FLUSHING);
            assert(file->promised == 0); /* W1 */
            file_left_behind_locked(file);
            file_order_release_locked(&file->order);
        }
        (void)pthread_mutex_unlock(&file->lock);
        until_ms = clock_mono_ms() + LOCK_POLL_MS;
    }
    return !is_stalled;
}

/* Make attempts until the result is one for the caller. */
static void repeat(struct flush_item *item,
                   enum flush_how how,
                   enum log_wait wait)
{
    struct file *file = item->file;
    struct backoff backoff = backoff_until(INT64_MAX, PAUSE_MS);

    for (unsigned n_restarts = 0; n_restarts < ATTEMPTS_MAX;) {
        int64_t refused_ms = item->refused_ms;

        *item = flush_item_of(file);
        item->refused_ms = refused_ms;
        flush_batch_run(file->store, item, 1, how, wait);
        assert(file->state != FILE_FLUSHING);
        switch (flush_rule_of(item->result.outcome).retry) {
        case RETRY_NEVER:
            return;
        case RETRY_AT_ONCE:
            n_restarts++;
            continue;
        case RETRY_AFTER_PAUSE:
            backoff.deadline_ms =
                MIN(backoff.deadline_ms, clock_mono_ms() + PAUSES_MS);
            if (backoff_wait(&backoff) == 0) {
                continue;
            }
            item->result = flush_result_of(-ETIMEDOUT);
            break;
        case RETRY_IF_HARD:
            break;
        }
        if (!objio_must_retry(file->store->config.objio, item->result.error)) {
            return;
        }
    }
    item->result = flush_result_for(FLUSH_FAILED);
}

struct flush_result file_flush_held(struct file *file,
                                    enum flush_how how,
                                    enum log_wait wait)
{
    struct flush_item item = flush_item_of(file);

    assert(file->state != FILE_FLUSHING && how != HOW_DEFER);
    repeat(&item, how, wait);
    assert(item.result.outcome != FLUSH_STALLED || !item.is_promised); /* W1 */
    if (item.result.outcome != FLUSH_LOST &&
        item.result.outcome != FLUSH_POSTPONED) {
        session_stop_replay(file->store->config.session, item.result.error);
    }
    /* Data that is still in doubt was not taken, but may be promised. */
    if (flush_rule_of(item.result.outcome).is_refusal &&
        (item.is_promised || !item.is_taken)) {
        file_promise_refused(file, item.result.error);
    }
    return item.result;
}

/* `last`: for file_order_freeze(). */
static struct flush_result flush_alone(struct file *file,
                                       uint64_t last,
                                       enum flush_how how)
{
    LOCK_GUARD(&file->order.flush_lock);
    assert(file_is_in_doubt(file) == (file->ticket != nullptr));
    return file_order_freeze(&file->order, last)
               ? file_flush_held(file, how, LOG_WAIT_FULL)
               : flush_result_of(0);
}

struct flush_result file_flush_waiting(struct file *file,
                                       uint64_t last,
                                       enum flush_how how)
{
    struct flush_result result = flush_alone(file, last, how);

    file_note_result(file, result);
    return result;
}

/* With `joins`, the file is flushed together with the older ones, if there are
 * any. They then share their sync and their commit. */
static int commit_older(struct file *file, bool joins, uint64_t *ret_last)
{
    struct file_store *store = file->store;
    struct file_selection wanted = { .shard = file_shard(file),
                                     .also = file,
                                     .omits_stuck = true };
    struct file_list list;
    int rc;

    *ret_last = file->order.follows;
    if (file->order.since == OP_POSITION_NONE) {
        return 0;
    }
    wanted.before = session_last_deferred_on(store->config.session, file->ino,
                                             OP_POSITION_NONE);
    (void)pthread_mutex_lock(&file->lock);
    if (store->promised > file->promised &&
        file_view_is_destroyed_by(&file->view, &file->active)) {
        wanted.shard = UINT32_MAX;
        wanted.below_number = file->order.dirty_number;
    }
    (void)pthread_mutex_unlock(&file->lock);
    list = file_list_collect(store, wanted);
    *ret_last = list.last;
    if (list.n > 0 && list.files[list.n - 1] == file &&
        (list.n == 1 || !(joins || file->order.is_interleaved))) {
        file_put(list.files[--list.n]); /* the caller flushes it */
    }
    rc = flush_list(store, list, HOW_COMMIT, LOG_WAIT_BRIEF).error;
    return file_error_is_transient(rc) ? rc : 0;
}

int file_store_commit_older(struct file *file, uint64_t *ret_last)
{
    return commit_older(file, false, ret_last);
}

/* No lock is held. */
static struct flush_result flush_in_order(struct file *file, enum flush_how how)
{
    struct flush_result result = flush_result_for(FLUSH_POSTPONED);

    for (unsigned i = 0; i < ATTEMPTS_MAX && result.outcome == FLUSH_POSTPONED;
         i++) {
        uint64_t last;
        int rc = commit_older(
            file, i == 0 && how == HOW_COMMIT && !file_has_failed(file), &last);

        result = rc == 0 ? flush_alone(file, last, how) : flush_result_of(rc);
    }
    assert((result.outcome == FLUSH_OK) == (result.error == 0));
    return result;
}

/* ---------------------------------------------------- the calls of programs */

/* Flush, and report any error to the caller, including earlier background
 * errors. */
static int flush_and_report(struct file *file, enum flush_how how)
{
    uint64_t number = file->order.write_number;
    int rc = flush_in_order(file, how).error;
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
    return flush_and_report(file, HOW_COMMIT);
}

static bool file_has_lost(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file->lost_error != 0;
}

int file_flush_keep_errors(struct file *file)
{
    bool had_failed = file_has_lost(file);
    struct flush_result result = flush_in_order(file, HOW_COMMIT);

    if (result.outcome == FLUSH_LOST) {
        file_note_result(file, result);
    }
    if (result.error == 0 && !had_failed && file_has_lost(file)) {
        return -EIO; /* in the flush that it shared with older files */
    }
    return result.error;
}

int file_store_commit_closed(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);
    bool is_due;
    int rc;

    if (file == nullptr) {
        return 0;
    }
    (void)pthread_mutex_lock(&file->lock);
    assert(!file->is_left_dirty || store->n_left_dirty > 0);
    is_due =
        file->is_left_dirty || (file->has_close_promise && file_is_dirty(file));
    (void)pthread_mutex_unlock(&file->lock);
    rc = is_due ? file_flush(file) : 0;
    file_put(file);
    return rc;
}

void file_expect_synced_write(struct file *file)
{
    file->syncs_until_ms = clock_mono_ms() + SYNC_GAP_MS;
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
         store->n_left_dirty >= BACKLOG_FILES_MAX)) {
        int rc = file_store_commit(store, shard);

        (void)rc; /* as in writeback, each file's next caller gets its error */
    }
}

/* At the first close, which has promised the file's data. Begin to store the
 * rest of a file that fills a stripe, so that the nodes take it while the
 * program writes its next file. Smaller ones wait: they may be packed, or be
 * removed. */
static void send_rest_locked(struct file *file)
{
    struct log_object *object = file->log.current;

    if (object == nullptr) {
        return;
    }
    (void)log_object_ref(object);
    if (log_object_size(object) >= file->store->env.stripe_length) {
        stripe_log_seal(&file->log);
        log_object_push(object, false);
    } else if (object->env->is_large) {
        stripe_log_seal(&file->log); /* it no longer counts as a stream */
    }
    log_object_unref(object);
}

/* Files that are copied together tend to have similar sizes. After one that has
 * filled a stripe, the next new one is therefore written as a stream. */
static void note_size_locked(const struct file *file)
{
    struct file_store *store = file->store;

    if (file->active.map.bytes > 0 && !file->has_close_promise) {
        store->has_large_files =
            file->view.attr.allocated + file->active.map.bytes >=
            store->env.stripe_length;
    }
}

int file_close(struct file *file)
{
    bool is_promised;
    int rc =
        file->order.since != OP_POSITION_NONE && file->order.hold == HOLD_NONE
            ? session_order_await_turn(file->store->config.session,
                                       file_shard(file))
            : 0;

    if (file_error_is_transient(rc)) {
        return rc;
    }
    (void)pthread_mutex_lock(&file->lock);
    note_size_locked(file);
    is_promised = file_promise_locked(file);
    if (is_promised && !file->has_close_promise) {
        send_rest_locked(file);
    }
    if (is_promised) {
        file->has_close_promise = true;
        if (file_is_dirty(file)) {
            file->store->closed_since = file->order.since;
        }
        file_leave_dirty_locked(file);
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
    return set.valid != 0 ? flush_in_order(file, HOW_COMMIT).error : 0;
}

int file_fsync(struct file *file)
{
    int rc = flush_and_report(file, HOW_INLINE);

    if (rc == 0) {
        file_compact(file, false);
    }
    return rc;
}

/* Defer the commit of a new and small file. On success,
 * data that could not be committed in this way is still pending. */
static int defer_commit(struct file *file)
{
    struct flush_item item = flush_item_of(file);
    bool is_new;

    LOCK_GUARD(&file->order.flush_lock);
    (void)pthread_mutex_lock(&file->lock);
    assert(file->state != FILE_FLUSHING);
    is_new = file_is_new_locked(file) &&
             pending_logged_bytes(&file->active) <= FILE_INLINE_WRITE_MAX;
    (void)pthread_mutex_unlock(&file->lock);
    if (is_new) {
        flush_batch_run(file->store, &item, 1, HOW_DEFER, LOG_WAIT_BRIEF);
    }
    return item.result.outcome == FLUSH_RESTART ? 0 : item.result.error;
}

/* The version that an op may await, or 0. */
static uint64_t promised_version(struct file *file)
{
    LOCK_GUARD(&file->order.flush_lock);
    LOCK_GUARD(&file->lock);
    return file->active.map.count > 0 && file->lost_error == 0 && !file->is_gone
               ? file_promise_version_locked(file)
               : 0;
}

int file_prepare_name(struct file *file, bool may_await, uint64_t *ret_version)
{
    int rc;

    *ret_version = may_await ? promised_version(file) : 0;
    if (*ret_version != 0) {
        return 0;
    }
    rc = defer_commit(file);
    if (rc == 0) {
        rc = file_fsync(file);
    }
    LOCK_GUARD(&file->lock);
    *ret_version =
        file_view_has_attr(&file->view) ? file->view.attr.data_version : 0;
    return rc;
}
