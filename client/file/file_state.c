#include "client/file/file_state.h"

#include <assert.h>
#include <inttypes.h>
#include <sys/param.h>

#include "common/clock.h"

#include "client/file/file_impl.h"
#include "client/meta/session_journal.h"
#include "client/meta/unsaved.h"

static const struct state_machine file_machine = {
    "file",
    { [FILE_CLEAN] = { "clean", STATE_BIT(FILE_DIRTY) },
      [FILE_DIRTY] = { "dirty",
                       STATE_BIT(FILE_FLUSHING) | STATE_BIT(FILE_CLEAN) },
      [FILE_FLUSHING] = { "flushing",
                          STATE_BIT(FILE_DIRTY) | STATE_BIT(FILE_IN_DOUBT) },
      [FILE_IN_DOUBT] = { "in_doubt", STATE_BIT(FILE_DIRTY) } }
};

void file_check_locked(const struct file *file)
{
    assert(file_is_dirty(file) == (file->order.since != OP_POSITION_NONE));
    if (!file_is_dirty(file)) {
        assert(pending_is_empty(&file->active) && !file->is_left_dirty);
        assert(file->promised == 0 && file->origin == nullptr);
        assert(file->order.hold == HOLD_NONE && !file_is_stuck(file));
    }
    assert(file_is_flushing(file) || pending_is_empty(&file->flushing));
    assert(file->state == FILE_FLUSHING || file->storing_since_ms == 0);
    assert(file->state != FILE_IN_DOUBT ||
           (file->ticket != nullptr && file_has_failed(file)));
    assert(file_view_has_layout(&file->view) ||
           file->view.layout.extents.count == 0);
    assert(file->promised >=
           file->active.promised + file->flushing.promised);      /* W1 */
    assert(file->active.promised == 0 || file->active.is_pinned); /* W1 */
    assert(!file->is_stuck || file->has_failed);
    assert(!file->is_refused || file->promised > 0);
    assert(!file->is_fenced || file->n_changes > 0);
}

bool file_is_in_doubt(const struct file *file)
{
    return file->state == FILE_IN_DOUBT;
}

bool file_is_stuck(const struct file *file)
{
    return file->is_stuck;
}

bool file_has_failed(const struct file *file)
{
    return file->has_failed;
}

/* ---------------------------------------------------------- clean and dirty */

void file_set_dirty_locked(struct file *file)
{
    struct file_store *store = file->store;

    if (file->order.active_since == OP_POSITION_NONE) {
        file->order.active_since = session_last_deferred(store->config.session);
        file->active.n_losses = session_n_data_losses(store->config.session);
    }
    if (file_is_dirty(file)) {
        return;
    }
    state_move_atomic(&file_machine, &file->state, FILE_DIRTY);
    file_set_base_locked(file);
    LOCK_GUARD(&store->lock);
    file->refs++;
    file_order_join_locked(&file->order);
    file_check_locked(file);
}

void file_leave_dirty_locked(struct file *file)
{
    if (file_is_dirty(file) && !file->is_left_dirty) {
        file->is_left_dirty = true;
        file->store->n_left_dirty++;
    }
}

void file_unstick_locked(struct file *file)
{
    file->is_stuck = false;
}

/* The caller has a reference besides that of the dirty list. */
static void set_clean_locked(struct file *file)
{
    struct file_store *store = file->store;

    if (!file_is_dirty(file)) {
        return;
    }
    if (file->is_left_dirty) {
        file->is_left_dirty = false;
        store->n_left_dirty--;
    }
    assert(pending_is_empty(&file->active));
    pending_clear(&file->active);
    file_trim_promise_locked(file);
    file_order_release_locked(&file->order);
    free(file->origin);
    file->origin = nullptr;
    file->is_removed = false; /* the shard may have refused the removal */
    state_move_atomic(&file_machine, &file->state, FILE_CLEAN);
    file_unstick_locked(file);
    file_record_locked(file);
    LOCK_GUARD(&store->lock);
    file_order_leave_locked(&file->order);
    assert(file->refs > 1);
    file->refs--;
    file_check_locked(file);
}

/* -------------------------------------------------------- errors and losses */

void file_note_result(struct file *file, struct flush_result result)
{
    if (result.outcome == FLUSH_OK) {
        return;
    }
    LOCK_GUARD(&file->lock);
    if (result.outcome == FLUSH_LOST) {
        file->lost_error = result.error;
    } else if (flush_rule_of(result.outcome).is_reported) {
        file->put_error = result.error;
    }
}

int file_take_error_locked(struct file *file)
{
    int rc = file->is_gone ? -EIO : file->lost_error;
    int put_error = atomic_exchange(&file->put_error, 0);

    if (put_error != 0) {
        file_set_late_locked(file);
    }
    file->lost_error = 0;
    return rc != 0 ? rc : put_error;
}

void file_discarded_locked(struct file *file, uint64_t size, const char *reason)
{
    struct file_meta *meta = file->store->config.meta;

    log_error("discarded uncommitted writes ino=%#" PRIx64 " bytes=%" PRIu64
              " reason=\"%s\"",
              file->ino, size, reason);
    file->n_losses++;
    file->store->n_losses++;
    unsaved_note_loss(meta->unsaved, file->ino);
    if (file->promised > 0) {
        session_promise_broken(file->store->config.session, file->order.since,
                               -EIO, true);
    }
    if (meta->discarded != nullptr) {
        meta->discarded(meta, file->ino);
    }
}

void file_discard_active_locked(struct file *file)
{
    pending_discard(&file->active);
    file_trim_promise_locked(file);
    file_record_locked(file);
}

/* The shard does not have the inode, so all further calls fail. */
static void set_gone_locked(struct file *file)
{
    file->is_gone = true;
    file_view_drop_attr(&file->view);
}

void file_store_creation_rejected(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);

    if (file != nullptr) {
        uint64_t size;

        (void)pthread_mutex_lock(&file->lock);
        size = file->active.map.bytes + file->flushing.map.bytes;
        if (size > 0 && file->promised == 0) { /* its name was promised (W2) */
            session_promise_broken(store->config.session, file->order.since,
                                   -EIO, true);
        }
        file_discarded_locked(file, size,
                              "the shard rejected the file's creation");
        file->flushing.is_fenced = file_is_flushing(file);
        set_gone_locked(file);
        file_discard_active_locked(file);
        (void)pthread_mutex_unlock(&file->lock);
        file_put(file);
    }
}

void file_store_commit_rejected(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);

    if (file == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&file->lock);
    file_discarded_locked(file, file->view.attr.allocated,
                          "the shard rejected the deferred commit");
    file->lost_error = -EIO;
    file_view_drop_attr(&file->view);
    (void)pthread_mutex_unlock(&file->lock);
    file_put(file);
}

void file_drop_pending(struct file *file)
{
    LOCK_GUARD(&file->order.flush_lock);
    LOCK_GUARD(&file->lock);
    session_note_dropped(
        file->store->config.session, file->ino,
        MAX(file->recorded.flushing.last, file->recorded.active.last));
    stripe_log_seal(&file->log);
    file_end_flush_locked(file);
    pending_retire(&file->active);
    pending_clear(&file->active);
    set_clean_locked(file);
}

void file_store_note_removal(struct file_store *store, uint64_t ino)
{
    struct file *file = file_find(store, ino);

    if (file != nullptr) {
        LOCK_GUARD(&file->lock);
        if (file_is_dirty(file)) {
            file->is_removed = true;
            file_record_locked(file);
        }
    }
    file_put(file);
}

bool file_is_removed(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file->is_removed;
}

void file_store_discard(struct file_store *store, uint64_t ino)
{
    uint64_t now = session_last_deferred(store->config.session);
    struct file *file = file_find(store, ino);
    bool is_next;  /* the removal is the first change after the bytes */
    bool was_sent; /* then only a flush can free its blocks */

    if (file == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&file->lock);
    file->removed_at = now;
    file_unstick_locked(file); /* its data need not be stored now */
    file_record_locked(file);
    is_next = file_is_dirty(file) && !file_has_failed(file) &&
              file->order.since + 1 >= now;
    was_sent = pending_was_sent(&file->active);
    (void)pthread_mutex_unlock(&file->lock);
    if (is_next && !was_sent) {
        file_drop_pending(file);
    }
    file_put(file);
}

/* -------------------------------------------------------- beginning a flush */

void file_begin_flush_locked(struct file *file)
{
    state_move_atomic(&file_machine, &file->state, FILE_FLUSHING);
    stripe_log_seal(&file->log);
    file->log.pool = file_pool(file);
    file->flushing = file->active;
    file->active = (struct pending){ .n_objects = 0 };
    file->order.active_since = OP_POSITION_NONE;
    file_record_split_locked(file);
    file_check_locked(file);
}

/* Note the state of the file on which the taken data is based. */
static void choose_basis_locked(struct flush_item *item)
{
    struct file *file = item->file;

    item->basis = file->flushing.basis;
    file->is_sent_late = item->basis.is_late;
    file->ticket_version =
        file_view_has_attr(&file->view) ? file->view.attr.data_version : 0;
    if (!item->basis.is_late) {
        item->basis.data_version = file_view_has_attr(&file->view)
                                       ? file->view.attr.data_version
                                       : UINT64_MAX;
        item->basis.mtime_ns = file->view.attr.mtime_ns;
        item->basis.attr_version = file->view.attr.attr_version;
    }
}

/* Whether the bytes are few enough to go inline, and all in memory. */
static bool choose_inline_locked(enum flush_how how, struct file *file)
{
    bool is_urgent = file->urgent_until_ms > clock_mono_ms();
    bool is_synced =
        how == HOW_INLINE ||
        (how == HOW_COMMIT && file->removed_at == OP_POSITION_NONE &&
         (is_urgent || file->syncs_until_ms > clock_mono_ms()));
    const uint8_t *data;
    size_t length;

    if ((!is_synced && how != HOW_DEFER) || file->flushing.n_objects != 1 ||
        file->flushing.inherited_size > 0 ||
        !log_object_is_short(file->flushing.objects[0], &data, &length) ||
        length > FILE_INLINE_WRITE_MAX ||
        (file->flushing.objects[0]->is_reserved &&
         reserved_room_is_short(file->store, file->policy))) {
        return false;
    }
    return how == HOW_DEFER ||
           (file_view_admit_inline(&file->view, is_urgent) &&
            (how != HOW_INLINE || is_urgent ||
             !file_view_prefers_object(&file->view, length)));
}

void file_take(struct flush_item *item, enum flush_how how, enum log_wait *wait)
{
    struct file *file = item->file;

    LOCK_GUARD(&file->lock);
    assert(file_is_flushing(file) == !flush_item_is_ok(item)); /* in doubt */
    file_order_taken_locked(&file->order);
    item->is_taken = flush_item_is_ok(item) && !pending_is_empty(&file->active);
    if (!item->is_taken) {
        return;
    }
    file_begin_flush_locked(file);
    state_move(&file_age_machine, &file->age_state, AGE_OLD);
    file_order_restart_timer(&file->order);
    choose_basis_locked(item);
    item->is_inline = choose_inline_locked(how, file);
    file->is_unfinished |= file->n_writers > 0;
    item->is_open = file->n_writers > 0 || file->reports_no_close;
    item->is_promised = file->flushing.promised > 0;
    item->base_version = file->base.data_version;
    item->is_pinned = file->flushing.is_pinned;
    item->destroys = file_view_is_destroyed_by(&file->view, &file->flushing);
    if (item->destroys) {
        item->result = file_check_destroy_locked(file);
    }
    if (how == HOW_DEFER && !item->is_inline && file->flushing.n_objects > 0) {
        flush_fail_item(item, flush_result_for(FLUSH_RESTART));
    }
    *wait = item->is_pinned ? LOG_WAIT_BRIEF : *wait;
    file->storing_since_ms = *wait == LOG_WAIT_FULL ? clock_mono_ms() : 0;
}

bool file_may_drop(struct file *file, uint64_t op_position)
{
    uint64_t removed_at;

    (void)pthread_mutex_lock(&file->lock);
    removed_at = file->removed_at;
    (void)pthread_mutex_unlock(&file->lock);
    return removed_at != OP_POSITION_NONE &&
           (removed_at <= op_position || file->store->is_failing ||
            objio_lacks_nodes(file->store->config.objio));
}

void file_end_storing(struct flush_item *item)
{
    struct file *file = item->file;

    LOCK_GUARD(&file->lock);
    file->storing_since_ms = 0;
    if (item->is_taken && file->flushing.basis.is_late &&
        !item->basis.is_late) {
        flush_fail_item(item, flush_result_for(FLUSH_RESTART));
    }
}

/* ----------------------------------------------------------- ending a flush */

void file_end_flush_locked(struct file *file)
{
    pending_retire(&file->flushing);
    pending_clear(&file->flushing);
    file_trim_promise_locked(file);
    if (file_is_flushing(file)) {
        state_move_atomic(&file_machine, &file->state, FILE_DIRTY);
    }
    file->recorded.commit = 0;
    file_record_locked(file); /* before the ticket's record goes */
    commit_ticket_unref(file->ticket);
    file->ticket = nullptr;
    file_check_locked(file);
}

void file_redirty_locked(struct file *file)
{
    if (pending_merge_older(&file->active, &file->flushing) != 0) {
        file_discarded_locked(file, 0, "out of memory");
        file->lost_error = -ENOMEM;
    }
    file_record_merge_locked(file);
    file->order.active_since = file->order.since;
    file_order_restart_timer(&file->order);
}

/* The file has `attr` after a commit of this mount. Late data that is still
 * pending must not mistake that commit for another mount's write. */
static void rebase_locked(struct file *file, const struct file_attr *attr)
{
    struct file_basis *basis = &file->active.basis;

    if (basis->is_late && attr->data_version == basis->data_version + 1 &&
        attr->mtime_ns == file->flushing.mtime_ns) {
        basis->data_version = attr->data_version;
        basis->mtime_ns = attr->mtime_ns;
    }
}

/* Whether the flush has promised data, and this mount has not removed it. */
static bool is_wanted_locked(const struct file *file)
{
    return file->flushing.promised > 0 && file->removed_at == OP_POSITION_NONE;
}

/* file_keep_conflict_held(), during which the file's lock is released. */
static int keep_conflict_locked(struct file *file)
{
    int rc;

    (void)pthread_mutex_unlock(&file->lock);
    rc = file_keep_conflict_held(file);
    (void)pthread_mutex_lock(&file->lock);
    return rc;
}

/* Whether an applied commit has put promised data into a file that another
 * client may have removed before. */
static bool has_missed_locked(const struct file *file,
                              const struct file_attr *attr)
{
    return attr->is_nameless && file->is_sent_late && !file->is_removed &&
           is_wanted_locked(file);
}

void file_committed(struct file *file,
                    const struct file_write *write,
                    const struct file_attr *attr)
{
    LOCK_GUARD(&file->lock);
    bool is_lost = has_missed_locked(file, attr);

    if (is_lost) {
        (void)keep_conflict_locked(file); /* or else W2 applies */
    }
    file_view_commit(&file->view, write, attr);
    rebase_locked(file, attr);
    file_set_base_locked(file);
    if (is_lost) {
        file_discarded_locked(file, file->flushing.map.bytes,
                              "the file has been removed since");
    }
    if (attr->data_version == 0 && write->n_extents > 0) {
        set_gone_locked(file);
    }
}

void file_replayed_locked(struct file *file, const struct file_attr *attr)
{
    struct file_meta *meta = file->store->config.meta;

    file_view_set_attr(&file->view, attr);
    file_view_drop_layout(&file->view);
    if (meta->discarded != nullptr) {
        meta->discarded(meta, file->ino);
    }
}

int file_was_replayed(struct file *file)
{
    struct file_attr attr;
    int rc = file_fetch_attr(file, &attr, nullptr);

    if (rc == 0) {
        LOCK_GUARD(&file->lock);
        file_replayed_locked(file, &attr);
    }
    return rc;
}

/* The taken data has not been committed, and is not in doubt. */
static void keep_or_discard_locked(const struct flush_item *item, bool is_alone)
{
    struct file *file = item->file;
    uint64_t size = file->flushing.map.bytes;

    assert(file->state == FILE_FLUSHING);
    if (file->is_gone) {
        return;
    }
    if (file->flushing.is_fenced) {
        file_discarded_locked(file, size, "lock expired");
        file->lost_error = -EIO;
    } else if (item->result.outcome != FLUSH_LOST || !is_alone) {
        file_redirty_locked(file);
    } else if (item->result.loss != nullptr && !item->is_dropped) {
        file_discarded_locked(file, size, item->result.loss);
    }
}

void file_finish(const struct flush_item *item, bool is_alone)
{
    const struct flush_rule rule = flush_rule_of(item->result.outcome);
    struct file *file = item->file;

    LOCK_GUARD(&file->lock);
    assert(item->is_taken == (file->state == FILE_FLUSHING));
    file->has_failed = !flush_item_is_ok(item);
    file->order.may_retry = file->has_failed && file_is_dirty(file);
    if (rule.late != LATE_NEVER) {
        file_left_behind_locked(file);
    }
    if (item->ticket != nullptr) {
        file_set_in_doubt_locked(file, commit_ticket_ref(item->ticket));
    }
    if (file->state == FILE_IN_DOUBT) {
        return;
    }
    if (item->is_taken && file->has_failed) {
        keep_or_discard_locked(item, is_alone);
    } else if (item->is_taken) {
        file->put_error = 0; /* what could not be stored before is stored now */
    }
    file->is_stuck = rule.may_stick && !file_is_pinned_locked(file) &&
                     file->active.basis.is_late;
    file_end_flush_locked(file);
    if (file->order.hold == HOLD_TAKEN && file->promised == 0 &&
        !rule.keeps_hold) {
        file_order_release_locked(&file->order);
    }
    if (pending_is_empty(&file->active)) {
        set_clean_locked(file);
    } else {
        file_order_renew_locked(&file->order);
        file_record_locked(file);
    }
}

/* The data becomes late only after file_finish(), so it can be stuck only after
 * a second failure. */
void file_conclude(const struct flush_item *item)
{
    const struct flush_rule rule = flush_rule_of(item->result.outcome);
    struct file *file = item->file;

    if (rule.late == LATE_ALWAYS ||
        (rule.late == LATE_IF_TIMED_OUT && file->put_error != 0)) {
        file_set_late(file);
    }
    if ((item->is_taken || !flush_item_is_ok(item)) && !item->is_dropped) {
        file->store->is_failing = rule.is_failing;
    }
}

/* --------------------------------------------------------- commits in doubt */

/* Data that is in doubt stays in `flushing`, apart from newer writes, and is
 * never sent again unless the first commit is known not to have been applied.
 * Nothing else changes the file at the shard until then. */
void file_set_in_doubt_locked(struct file *file, struct commit_ticket *ticket)
{
    state_move_atomic(&file_machine, &file->state, FILE_IN_DOUBT);
    file->ticket = ticket;
    file->has_failed = true;
    file_check_locked(file);
}

int file_fetch_attr(struct file *file,
                    struct file_attr *ret_attr,
                    struct file_last_write *ret_last)
{
    struct file_meta *meta = file->store->config.meta;
    const struct file_write nothing = { .ino = file->ino };
    const struct file_commit commit = { .writes = &nothing,
                                        .n_writes = 1,
                                        .ret_last_write = ret_last };

    return meta->commit(meta, &commit, ret_attr);
}

/* Derive the outcome of a commit that the shard has forgotten from the file's
 * last write. If that is unknown or another client's, the commit's own mtime
 * may still show it, unless a program has chosen that mtime. */
static enum commit_outcome infer_locked(const struct file *file,
                                        const struct file_attr *attr,
                                        const struct file_last_write *last)
{
    const struct pending *sent = &file->flushing;

    if ((last->data_version != 0 ? last->data_version : attr->data_version) <=
        file->ticket_version) {
        return COMMIT_NOT_APPLIED;
    }
    if (last->is_own ||
        (last->data_version != 0 && (sent->set.valid & SET_ATTR_MTIME) != 0)) {
        return last->is_own ? COMMIT_APPLIED : COMMIT_FORGOTTEN;
    }
    return sent->mtime_ns != 0 && sent->mtime_ns == attr->mtime_ns
               ? COMMIT_APPLIED
               : COMMIT_FORGOTTEN;
}

/* Errors: those of file_keep_conflict_held(); the doubt then remains */
static int end_doubt_locked(struct file *file,
                            enum commit_outcome outcome,
                            const struct file_attr *attr)
{
    bool has_missed =
        outcome == COMMIT_APPLIED && has_missed_locked(file, attr);
    int rc =
        has_missed || (outcome == COMMIT_FORGOTTEN && is_wanted_locked(file))
            ? keep_conflict_locked(file)
            : 0;

    if (rc != 0) {
        return rc;
    }
    if (has_missed) {
        file_discarded_locked(file, file->flushing.map.bytes,
                              "the file has been removed since");
    }
    if (outcome == COMMIT_APPLIED && attr->data_version == 0) {
        file->is_gone = true;
    } else if (outcome == COMMIT_APPLIED) {
        rebase_locked(file, attr);
    } else if (outcome == COMMIT_NOT_APPLIED && !file->flushing.is_fenced) {
        file_redirty_locked(file);
    } else {
        file_discarded_locked(file, file->flushing.map.bytes,
                              file->flushing.is_fenced
                                  ? "lock expired"
                                  : "session expired during the commit, and "
                                    "the file has changed since");
        file->lost_error = -EIO;
    }
    if (outcome != COMMIT_NOT_APPLIED) {
        file_view_set_attr(&file->view, attr);
        file_view_drop_layout(&file->view);
    }
    if (outcome == COMMIT_APPLIED &&
        attr->mtime_ns == file->flushing.mtime_ns) {
        file_set_base_locked(file);
    }
    file_end_flush_locked(file);
    return 0;
}

int file_resolve_held(struct file *file)
{
    struct file_attr attr = { 0 };
    struct file_last_write last = { 0 };
    enum commit_outcome outcome;
    int rc;

    if (file->ticket == nullptr) {
        return 0;
    }
    assert(file->state == FILE_IN_DOUBT);
    rc = commit_ticket_resolve(file->ticket, &outcome);
    if (rc == 0 && outcome != COMMIT_NOT_APPLIED) {
        rc = file_fetch_attr(file, &attr, &last);
    }
    if (rc != 0) {
        return rc;
    }
    LOCK_GUARD(&file->lock);
    if (outcome == COMMIT_FORGOTTEN) {
        outcome = infer_locked(file, &attr, &last);
    }
    return end_doubt_locked(file, outcome, &attr);
}
