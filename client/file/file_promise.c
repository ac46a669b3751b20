/* The pending data of closed files, and the invariants W1 to W3 of
 * docs/design/write-back.md as they apply to file data.
 *
 * A close that does not commit *promises* the file's pending data. Promised
 * data has granted space at its shard, and stays in memory until it is
 * committed. It can therefore be committed inline if the nodes fail after the
 * close, and under new ids if its objects have been refused.
 *
 * An unlock *guards* the data that its program has written under the lock. That
 * data also stays in memory, so that the lock never passes on without it. */
#include <assert.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/thread/process.h"

#include "client/file/file_impl.h"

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
    if (!is_certain_locked(file) || !file_is_dirty_locked(file) ||
        !file_order_hold_locked(file) ||
        !session_promise(file->store->config.session, file->promise_shard, more,
                         file_destroys_locked(file, &file->active))) {
        return false;
    }
    file->promised += more;
    file->store->promised += more;
    file->active.promised = active;
    file->flushing.promised = flushing;
    file_trim_promise_locked(file);
    return true;
}

bool file_is_pinned_locked(const struct file *file)
{
    return file->promised > 0 || file->active.is_guarded ||
           file->flushing.is_guarded;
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

/* ----------------------------------------------------------------- guarding */

struct file_writer file_store_writer(struct file_store *store, pid_t thread)
{
    return (struct file_writer){
        thread, store->n_writes, session_order_get(store->config.session).last
    };
}

bool file_is_written_after(const struct file *file, struct file_writer writer)
{
    return file->order.write_number > writer.after;
}

void file_note_writer(struct file *file, pid_t thread)
{
    file->order.write_thread = thread;
    file->order.write_number = ++file->store->n_writes;
}

/* Whether the shard responds, and has room for the pending data. */
static bool has_room_locked(const struct file *file)
{
    struct session *session = file->store->config.session;
    uint64_t size = space_for(&file->active) + space_for(&file->flushing);
    uint32_t shard = file_shard(file);

    if (!session_promise(session, shard, size, false)) {
        return session_feature_level(session, shard) < FEATURE_LEVEL_GRANTS;
    }
    session_promise_end(session, shard, size);
    return true;
}

static bool is_all_promised(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return (file->active.promised > 0 || pending_is_empty(&file->active)) &&
           (file->flushing.promised > 0 || !file_is_flushing_locked(file));
}

/* During a known outage, only a few pages may be added to the shard. */
static bool guard(struct file *file)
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
    file->active.is_guarded = !pending_is_empty(&file->active);
    file->flushing.is_guarded = file_is_flushing_locked(file);
    file_record_locked(file);
    return true;
}

/* Add the dirty files with a later write to the list. Errors: -ENOMEM */
static int list_written(struct file_store *store,
                        struct file_writer writer,
                        struct file_list *list)
{
    struct file *file;

    LOCK_GUARD(&store->lock);
    TAILQ_FOREACH (file, &store->dirty, dirty_link) {
        if (!file_is_written_after(file, writer)) {
            continue;
        }
        if (ARRAY_GROW(&list->files, list->n) != 0) {
            return -ENOMEM;
        }
        file->refs++;
        list->files[list->n++] = file;
    }
    return 0;
}

int file_store_guard(struct file_store *store,
                     struct file_writer writer,
                     bool must_commit)
{
    struct file_list list = { .n = 0 };
    int rc = list_written(store, writer, &list);

    for (size_t i = 0; i < list.n && rc == 0; i++) {
        struct file *file = list.files[i];
        pid_t thread = file->order.write_thread;

        if (!is_all_promised(file) &&
            (thread == 0 || process_is_same(thread, writer.thread)) &&
            (!guard(file) || must_commit)) {
            file->urgent_until_ms = clock_mono_ms() + FILE_HAND_OVER_MS;
            rc = file_flush_keep_errors(file);
            rc = file->since != OP_POSITION_NONE ? rc : 0;
        }
    }
    file_list_release(list);
    return rc;
}

/* ----------------------------------------------------------------- refusals */

void file_promise_refused(struct file *file, int rc)
{
    LOCK_GUARD(&file->lock);
    if (file->promised > 0) {
        session_promise_broken(file->store->config.session, file->since, rc,
                               false);
        file->store->refusal_rc = rc;
        file->store->n_refused += !file->is_refused;
        file->is_refused = true;
    }
}

int file_store_refusal(struct file_store *store)
{
    return store->n_refused > 0 ? store->refusal_rc : 0;
}

bool file_destroys_locked(const struct file *file,
                          const struct pending *pending)
{
    return (!file_has_attr_locked(file) || file->attr.allocated > 0) &&
           pending_changes_below(pending, file_has_attr_locked(file)
                                              ? file->attr.size
                                              : UINT64_MAX);
}

void file_note_change_locked(struct file *file, uint64_t offset)
{
    if (offset < file->attr.size) {
        file->dirty_number = ++file->store->n_dirtied;
    }
}

/* Other promises are certain to be kept, unless they are late too or have been
 * refused. */
int file_check_destroy_locked(const struct file *file)
{
    struct file_store *store = file->store;
    int rc = 0;

    if (session_n_data_losses(store->config.session) >
        file->flushing.n_losses) {
        return -ECANCELED;
    }
    if (store->n_refused == 0 && !file->flushing.basis.is_late) {
        return 0;
    }
    LOCK_GUARD(&store->lock);
    for (const struct file *other = TAILQ_FIRST(&store->dirty); other != NULL;
         other = TAILQ_NEXT(other, dirty_link)) {
        if (other->promised == 0 || other->dirty_number >= file->dirty_number) {
            continue;
        }
        if (other->is_refused) {
            rc = store->refusal_rc;
        } else if (rc == 0 && file->flushing.basis.is_late) {
            rc = FLUSH_POSTPONED;
        }
    }
    return rc;
}

void file_set_gone_locked(struct file *file)
{
    file->is_gone = true;
    file_drop_attr_locked(file);
}

void file_store_creation_rejected(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);

    if (file != NULL) {
        uint64_t size;

        (void)pthread_mutex_lock(&file->lock);
        size = file->active.map.bytes + file->flushing.map.bytes;
        if (size > 0 && file->promised == 0) { /* its name was promised (W2) */
            session_promise_broken(store->config.session, file->since, -EIO,
                                   true);
        }
        file_discarded_locked(file, size,
                              "the shard rejected the file's creation");
        pending_discard(&file->active);
        file->flushing.is_fenced = file_is_flushing_locked(file);
        file_trim_promise_locked(file);
        file_set_gone_locked(file);
        file_record_locked(file);
        (void)pthread_mutex_unlock(&file->lock);
        file_put(file);
    }
}

bool file_store_has_promise(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);
    bool has = file != NULL && file->promised > 0;

    file_put(file);
    return has;
}

/* ---------------------------------------------------------------- late data */

static bool is_buffered(const struct pending *pending)
{
    return !pending_is_empty(pending) && !pending->basis.is_late &&
           !pending->is_fenced;
}

bool file_store_has_buffered(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);
    bool has = false;

    if (file != NULL) {
        LOCK_GUARD(&file->lock);
        has = is_buffered(&file->active) || is_buffered(&file->flushing);
    }
    file_put(file);
    return has;
}

void file_store_disowned(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);

    if (file != NULL) {
        (void)pthread_mutex_lock(&file->lock);
        file->active.is_exclusive = !pending_is_empty(&file->active);
        file->flushing.is_exclusive = file_is_flushing_locked(file);
        (void)pthread_mutex_unlock(&file->lock);
        file_put(file);
    }
}

void file_left_behind_locked(struct file *file)
{
    if (file->active.is_exclusive || file->flushing.is_exclusive ||
        file->dirty_state == DIRTY_CLOSED) {
        file_set_conditional_locked(file);
    }
}

void file_set_late(struct file *file)
{
    LOCK_GUARD(&file->lock);
    file_set_conditional_locked(file);
}
