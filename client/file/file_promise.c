/* Pinned, promised and late data: the invariants W1 to W3 of
 * docs/design/write-back.md as they apply to file data.
 *
 * *Pinned* data stays in memory until it is committed. It can therefore be
 * committed inline if the nodes fail, and under new ids if its objects have
 * been refused. An unlock pins the data that its program has written under the
 * lock, so that the lock never passes on without it.
 *
 * A close that does not commit *promises* the file's pending data. Promised
 * data is pinned, and also has granted space at its shard.
 *
 * Data is *late* once other clients may write to its file. The shard commits it
 * only if none has. Otherwise it is *overtaken*, and is discarded. If it was
 * promised, it is first saved as a conflict file. */
#include <assert.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/thread/process.h"

#include "client/file/file_conflict.h"
#include "client/file/file_impl.h"
#include "client/meta/session_journal.h"
#include "client/meta/session_replay.h"

/* How long small writes go inline after a lock has been handed over. */
constexpr int FILE_HAND_OVER_MS = 1000;

/* ---------------------------------------------------------------- promising */

static uint64_t logged_bytes_locked(const struct file *file)
{
    return pending_logged_bytes(&file->active) +
           pending_logged_bytes(&file->flushing);
}

/* The space that the generation needs if it is committed inline. A truncation
 * is a promise too, or it would be stuck with the data of a later write. */
static uint64_t space_for(const struct pending *pending)
{
    uint64_t bytes = MAX(pending->map.bytes, pending->small_size);

    return pending_is_empty(pending) ? 0 : SESSION_PROMISE_BYTES + bytes;
}

/* Whether nothing but a lack of granted space can keep the pending data from
 * being committed. If so, it is pinned. */
static bool is_certain_locked(struct file *file)
{
    struct file_store *store = file->store;
    uint64_t logged = logged_bytes_locked(file);

    if (store->is_failing || file_has_failed(file) ||
        file->storing_since_ms != 0 || file->active.basis.is_late ||
        file->flushing.basis.is_late) {
        return false;
    }
    return logged == 0 ||
           (logged <= LOG_KEPT_MAX &&
            log_outage_is_excluded(&store->outage, store->config.objio) &&
            pending_pin(&file->active) && pending_pin(&file->flushing));
}

bool file_promise_locked(struct file *file)
{
    uint64_t active = space_for(&file->active);
    uint64_t flushing = space_for(&file->flushing);
    uint64_t more = active + flushing - MIN(active + flushing, file->promised);

    if (active == file->active.promised &&
        flushing == file->flushing.promised && !file_has_failed(file)) {
        return true;
    }
    if (file->promised == 0) {
        file->promise_shard = file_shard(file);
    }
    if (!is_certain_locked(file) || !file_is_dirty(file) ||
        !file_order_hold_locked(&file->order) ||
        !session_promise(
            file->store->config.session, file->promise_shard, more,
            file_view_is_destroyed_by(&file->view, &file->active))) {
        return false;
    }
    file->promised += more;
    file->store->promised += more;
    file->active.promised = active;
    file->flushing.promised = flushing;
    file->active.is_pinned = active > 0;
    file->flushing.is_pinned = flushing > 0;
    file_trim_promise_locked(file);
    return true;
}

uint64_t file_promise_version_locked(struct file *file)
{
    struct pending *active = &file->active;

    if (file->state != FILE_DIRTY || file_has_failed(file) ||
        active->promised == 0 || active->promised < space_for(active) ||
        active->basis.is_late || !file_view_has_attr(&file->view) ||
        file->view.attr.allocated > 0) {
        return 0;
    }
    /* The commit finds the rename by the version that it is based on. */
    if (file->base.data_version != file->view.attr.data_version) {
        return 0;
    }
    /* Then the version rises even if a truncation drops the data again. */
    active->end = file_view_size(&file->view);
    active->sets_size = true;
    file_record_locked(file);
    return file->view.attr.data_version + 1;
}

bool file_is_promised(const struct file *file)
{
    return file->promised > 0;
}

bool file_is_pinned_locked(const struct file *file)
{
    return file->active.is_pinned || file->flushing.is_pinned;
}

bool file_outgrows_promise_locked(const struct file *file, size_t length)
{
    return file_is_pinned_locked(file) &&
           logged_bytes_locked(file) + length > LOG_KEPT_MAX;
}

void file_trim_promise_locked(struct file *file)
{
    uint64_t left = file->active.promised + file->flushing.promised;

    assert(left <= file->promised);
    if (left < file->promised) {
        session_promise_end(file->store->config.session, file->promise_shard,
                            file->promised - left);
        file->store->promised -= file->promised - left;
        file->promised = left;
    }
    if (left == 0 && file->is_refused) {
        file->is_refused = false;
        file->store->n_refused--;
    }
}

/* ---------------------------------------------------------------- unlocking */

/* Whether the shard responds, and has room for the pending data. */
static bool has_room_locked(const struct file *file)
{
    struct session *session = file->store->config.session;
    uint64_t size = space_for(&file->active) + space_for(&file->flushing);
    uint32_t shard = file_shard(file);

    if (!session_promise(session, shard, size, false)) {
        return false;
    }
    session_promise_end(session, shard, size);
    return true;
}

static bool is_all_promised(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return (file->active.promised > 0 || pending_is_empty(&file->active)) &&
           (file->flushing.promised > 0 || !file_is_flushing(file));
}

/* During a known outage, only a few pages may be added to the shard. */
static bool pin(struct file *file)
{
    uint64_t limit = log_outage_is_likely(&file->store->outage)
                         ? FILE_INLINE_WRITE_MAX
                         : LOG_KEPT_MAX;

    LOCK_GUARD(&file->lock);
    if (file_is_stuck(file) || file->storing_since_ms != 0 ||
        logged_bytes_locked(file) > limit || !has_room_locked(file) ||
        !pending_pin(&file->active) || !pending_pin(&file->flushing)) {
        return false;
    }
    file->active.is_pinned |= !pending_is_empty(&file->active);
    file->flushing.is_pinned = file_is_flushing(file);
    file_record_locked(file);
    return true;
}

/* Whether the writer's process may have written to the file, although the last
 * write is not known to be its own. */
static bool may_have_written(const struct file *file, struct file_writer writer)
{
    return file->order.unsure_number > writer.after ||
           process_is_gone(file->order.write_thread) ||
           process_is_gone(writer.thread);
}

int file_store_guard(struct file_store *store,
                     struct file_writer writer,
                     bool must_commit,
                     bool *ret_has_promised)
{
    struct file_list list = { .n = 0 };
    int rc = file_list_written(store, writer, &list);
    bool is_unsure = false;

    *ret_has_promised = false;
    for (size_t i = 0; i < list.n && rc == 0; i++) {
        struct file *file = list.files[i];
        pid_t thread = file->order.write_thread;

        if (is_all_promised(file)) {
            *ret_has_promised = true;
        } else if (!file_is_written_after(file, writer) ||
                   (thread != 0 && !process_is_same(thread, writer.thread))) {
            is_unsure |= must_commit && may_have_written(file, writer);
        } else if (!pin(file) || must_commit) {
            file->urgent_until_ms = clock_mono_ms() + FILE_HAND_OVER_MS;
            rc = file_flush_keep_errors(file);
            rc = file->order.since != OP_POSITION_NONE ? rc : 0;
        }
    }
    file_list_release(list);
    /* That data may be another program's, which must not keep the lock (W4). */
    return rc == 0 && is_unsure ? file_store_hand_over(store, 0) : rc;
}

/* The data of an open file may have been written under the lock. A few pages go
 * inline, which needs no storage nodes. Returns whether to flush the file. */
static bool prepare_hand_over(struct file *file, uint64_t flushed)
{
    bool is_down = session_order_reach(file->store->config.session,
                                       file_shard(file)) == SESSION_IS_DOWN;
    bool has_failed = file->ino == flushed && file_has_failed(file);

    if (file->promised == 0) {
        file->urgent_until_ms = clock_mono_ms() + FILE_HAND_OVER_MS;
    }
    if (has_failed) {
        file_set_late(file);
    }
    return !is_down && !has_failed;
}

int file_store_hand_over(struct file_store *store, uint64_t flushed)
{
    const struct file_selection wanted = { .shard = UINT32_MAX,
                                           .before = OP_POSITION_NONE,
                                           .omits_stuck = true };
    struct file_list list = file_list_collect(store, wanted);
    size_t n = list.n;
    int rc;

    list.n = 0;
    for (size_t i = 0; i < n; i++) {
        if (prepare_hand_over(list.files[i], flushed)) {
            list.files[list.n++] = list.files[i];
        } else {
            file_put(list.files[i]);
        }
    }
    rc = flush_list(store, list, HOW_COMMIT, LOG_WAIT_BRIEF).error;
    return file_error_is_transient(rc)
               ? rc
               : session_order_flush(store->config.session);
}

/* ----------------------------------------------------------------- refusals */

void file_promise_refused(struct file *file, int rc)
{
    LOCK_GUARD(&file->lock);
    if (file->promised > 0) {
        session_promise_broken(file->store->config.session, file->order.since,
                               rc, false);
        file->store->refusal_rc = rc;
        file->store->n_refused += !file->is_refused;
        file->is_refused = true;
    }
}

int file_store_refusal(struct file_store *store)
{
    return store->n_refused > 0 ? store->refusal_rc : 0;
}

void file_note_change_locked(struct file *file, uint64_t offset)
{
    if (offset < file->view.attr.size) {
        file->order.dirty_number = ++file->store->n_dirtied;
    }
}

/* Other promises are certain to be kept, unless they are late too or have been
 * refused. */
struct flush_result file_check_destroy_locked(const struct file *file)
{
    struct file_store *store = file->store;
    struct flush_result result = { .outcome = FLUSH_OK };
    const struct file_order *other;

    if (session_n_data_losses(store->config.session) >
        file->flushing.n_losses) {
        return flush_result_lost(
            "they would overwrite data after an earlier change was lost");
    }
    if (store->n_refused == 0 && !file->flushing.basis.is_late) {
        return result;
    }
    LOCK_GUARD(&store->lock);
    TAILQ_FOREACH (other, &store->dirty, dirty_link) {
        if (!file_is_promised(other->file) ||
            other->dirty_number >= file->order.dirty_number) {
            continue;
        }
        if (other->file->is_refused) {
            return flush_result_of(store->refusal_rc);
        }
        if (file->flushing.basis.is_late) {
            result = flush_result_for(FLUSH_POSTPONED);
        }
    }
    return result;
}

bool file_store_has_promise(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);
    bool has = file != nullptr && file->promised > 0;

    file_put(file);
    return has;
}

bool file_store_is_behind(struct file_store *store,
                          uint64_t ino,
                          uint64_t version)
{
    struct file *file = file_find(store, ino);
    bool is = false;

    if (file != nullptr) {
        LOCK_GUARD(&file->lock);
        is = file->promised > 0 && file->base.data_version < version;
    }
    file_put(file);
    return is;
}

/* ---------------------------------------------------------------- late data */

void file_set_base_locked(struct file *file)
{
    file->base = (struct file_basis){
        .is_late = true,
        .data_version = file_view_has_attr(&file->view)
                            ? file->view.attr.data_version
                            : UINT64_MAX,
        .mtime_ns = file->view.attr.mtime_ns,
        .attr_version = file->view.attr.attr_version,
    };
}

static void set_late(struct pending *pending, const struct file_basis *base)
{
    if (!pending->basis.is_late && !pending_is_empty(pending)) {
        pending->basis = *base;
    }
}

void file_set_late_locked(struct file *file)
{
    if (file->base.data_version == UINT64_MAX) {
        file_set_base_locked(file);
    }
    set_late(&file->active, &file->base);
    set_late(&file->flushing, &file->base);
    file_record_locked(file);
}

static bool is_buffered(const struct pending *pending)
{
    return !pending_is_empty(pending) && !pending->basis.is_late &&
           !pending->is_fenced;
}

bool file_store_has_buffered(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);
    bool has = false;

    if (file != nullptr) {
        LOCK_GUARD(&file->lock);
        has = is_buffered(&file->active) || is_buffered(&file->flushing);
    }
    file_put(file);
    return has;
}

void file_store_disowned(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);

    if (file != nullptr) {
        (void)pthread_mutex_lock(&file->lock);
        file->active.is_exclusive = !pending_is_empty(&file->active);
        file->flushing.is_exclusive = file_is_flushing(file);
        (void)pthread_mutex_unlock(&file->lock);
        file_put(file);
    }
}

/* Data that is not promised keeps its lease (W6). */
void file_left_behind_locked(struct file *file)
{
    if (file->active.is_exclusive || file->flushing.is_exclusive ||
        (file->is_left_dirty && file->promised > 0)) {
        file_set_late_locked(file);
    }
}

void file_set_late(struct file *file)
{
    LOCK_GUARD(&file->lock);
    file_set_late_locked(file);
}

void file_unlocked(struct file *file)
{
    LOCK_GUARD(&file->lock);
    if (file_has_failed(file)) {
        file_set_late_locked(file);
    }
}

/* ----------------------------------------------------------- overtaken data */

void file_set_origin(struct file *file, const struct file_origin *origin)
{
    LOCK_GUARD(&file->lock);
    if (file_is_dirty(file) && file->origin == nullptr) {
        file->origin = malloc(sizeof *origin);
    }
    if (file->origin != nullptr) {
        *file->origin = *origin;
    }
}

int file_keep_conflict_held(struct file *file)
{
    struct file_origin origin = { .parent = 0 };
    bool is_due;
    int rc;

    (void)pthread_mutex_lock(&file->lock);
    assert(file_is_flushing(file));
    is_due = file->flushing.promised > 0 && !file->flushing.is_fenced;
    if (file->origin != nullptr) {
        origin = *file->origin;
    }
    (void)pthread_mutex_unlock(&file->lock);
    if (!is_due) {
        return 0;
    }
    rc = file->flushing.map.count > 0 ? file_conflict_save(file, &origin) : 0;
    if (rc != 0) {
        return file_error_is_transient(rc)
                   ? rc
                   : session_check_replayed(file->store->config.session, rc);
    }
    session_count_conflict(file->store->config.session);
    LOCK_GUARD(&file->lock);
    file->flushing.promised = 0;
    file->flushing.is_pinned = false;
    file_trim_promise_locked(file);
    return 0;
}

/* `active` is promised, and has conflicted. Try to keep it, then discard it.
 * flush_lock is held too; the file's lock is released meanwhile.
 * Errors: as file_keep_conflict_held(); the data is still pending */
static int drop_conflict_locked(struct file *file)
{
    int rc;

    file_begin_flush_locked(file);
    (void)pthread_mutex_unlock(&file->lock);
    rc = file_keep_conflict_held(file);
    (void)pthread_mutex_lock(&file->lock);
    if (rc == 0 || file->flushing.is_fenced) {
        file_discarded_locked(file, file->flushing.map.bytes,
                              "another client has written to the file since");
        file->lost_error = -EIO;
        pending_discard(&file->flushing);
        file->flushing.n_losses =
            session_n_data_losses(file->store->config.session);
        file_record_locked(file);
    }
    file_redirty_locked(file); /* a flush must still wait for its objects */
    file_end_flush_locked(file);
    return rc;
}

static bool may_be_overtaken_locked(const struct file *file,
                                    const struct pending *pending)
{
    return pending->basis.is_late && !pending_is_empty(pending) &&
           file->view.attr.data_version > pending->basis.data_version &&
           file->view.attr.data_version > file->checked_version;
}

/* A replay has applied `active` up to the change `last`. flush_lock is held.
 * Errors: those of file_fetch_attr() */
static int drop_replayed_held(struct file *file, uint64_t last)
{
    struct file_attr attr;
    int rc = file_fetch_attr(file, &attr, nullptr);

    LOCK_GUARD(&file->lock);
    if (rc == 0 && file->recorded.active.last == last) {
        file_discard_active_locked(file);
        file->active.n_losses =
            session_n_data_losses(file->store->config.session);
        file_replayed_locked(file, &attr);
    }
    return rc;
}

/* The new version may only be a move of the data. The shard decides that, for
 * an empty commit with the condition of `active`. flush_lock is held. */
static int drop_overtaken_held(struct file *file)
{
    struct file_meta *meta = file->store->config.meta;
    struct file_write probe = { .ino = file->ino };
    const struct file_commit commit = { .writes = &probe, .n_writes = 1 };
    struct file_attr attr = { 0 };
    int rc;

    (void)pthread_mutex_lock(&file->lock);
    if (may_be_overtaken_locked(file, &file->active)) {
        probe.basis = file->active.basis;
        probe.changes = file->recorded.active;
    }
    (void)pthread_mutex_unlock(&file->lock);
    if (!probe.basis.is_late) {
        return 0;
    }
    rc = meta->commit(meta, &commit, &attr);
    if (rc == -ERR_DUPLICATE) {
        return drop_replayed_held(file, probe.changes.last);
    }
    if (rc != 0 && rc != -EUCLEAN && rc != -ESTALE) {
        return rc;
    }
    LOCK_GUARD(&file->lock);
    if (rc == 0) {
        file->checked_version = attr.data_version;
    } else if (file->active.basis.is_late &&
               file->active.basis.data_version == probe.basis.data_version) {
        if (file->active.promised > 0) {
            return drop_conflict_locked(file);
        }
        file_discarded_locked(file, file->active.map.bytes,
                              "another client has written to the file since");
        file->lost_error = -EIO;
        file_discard_active_locked(file);
    }
    return 0;
}

/* Whether the file has changed beneath pending data whose session may have
 * expired unnoticed. Such data is not marked as late yet. */
static bool needs_session_check_locked(const struct file *file)
{
    return file_is_dirty(file) &&
           file->view.attr.data_version > file->base.data_version &&
           clock_boot_ms() >= session_alive_until(file->store->config.session);
}

/* A commit of an expired session causes file_store_session_lost(). */
static int check_session_held(struct file *file)
{
    struct file_attr unused;
    bool is_needed;

    (void)pthread_mutex_lock(&file->lock);
    is_needed = needs_session_check_locked(file);
    (void)pthread_mutex_unlock(&file->lock);
    return is_needed ? file_fetch_attr(file, &unused, nullptr) : 0;
}

bool file_may_be_overtaken_locked(const struct file *file)
{
    return needs_session_check_locked(file) ||
           may_be_overtaken_locked(file, &file->active) ||
           may_be_overtaken_locked(file, &file->flushing);
}

bool file_may_be_overtaken(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file_may_be_overtaken_locked(file);
}

int file_drop_overtaken(struct file *file, bool waits_for_nodes)
{
    struct session *session = file->store->config.session;
    uint64_t number;
    int rc;

    if (!file_may_be_overtaken(file)) {
        return 0;
    }
    if (waits_for_nodes) {
        (void)pthread_mutex_lock(&file->order.flush_lock);
    } else if (!file_lock_unless_stalled(file)) {
        return 0;
    }
    do { /* a commit that finds its session expired fails */
        number = session_number(session);
        rc = file_resolve_held(file);
        rc = rc != 0 ? rc : check_session_held(file);
        rc = rc != 0 ? rc : drop_overtaken_held(file);
    } while (rc == -EIO && session_number(session) != number);
    (void)pthread_mutex_unlock(&file->order.flush_lock);
    return rc;
}
