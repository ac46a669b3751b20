/* What happens to `flushing`, the data that a flush has taken.
 *
 *   flushing --committed------------------------------> in the layout
 *      |  |---not applied-----------------------------> back beneath `active`
 *      |  `---can never be committed------------------> discarded, -EIO
 *      `--no reply--> in doubt --file_resolve_held()--> one of the above
 *
 * Data that is in doubt stays in `flushing`, apart from newer writes, and is
 * never sent again unless the first commit is known not to have been applied.
 * Nothing else changes the file at the shard until then. */
#include <assert.h>
#include <inttypes.h>

#include "common/clock.h"

#include "client/file/file_impl.h"
#include "client/meta/unsaved.h"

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
        session_promise_broken(file->store->config.session, file->since, -EIO,
                               true);
    }
    if (meta->discarded != NULL) {
        meta->discarded(meta, file->ino);
    }
}

void file_begin_flush_locked(struct file *file)
{
    state_move(&file_flushing_machine, &file->flushing_state, FLUSHING_TAKEN);
    stripe_log_seal(&file->log);
    file->log.pool = file_pool(file);
    file->flushing = file->active;
    file->active = (struct pending){ .n_objects = 0 };
    file->active_since = OP_POSITION_NONE;
    file_record_split_locked(file);
    file_check_locked(file);
}

void file_end_flush_locked(struct file *file)
{
    pending_retire(&file->flushing);
    pending_clear(&file->flushing);
    file_trim_promise_locked(file);
    state_move(&file_flushing_machine, &file->flushing_state, FLUSHING_NONE);
    file->recorded.commit = 0;
    file_record_locked(file); /* before the ticket's record goes */
    commit_ticket_unref(file->ticket);
    file->ticket = NULL;
    file_check_locked(file);
}

void file_redirty_locked(struct file *file)
{
    if (pending_merge_older(&file->active, &file->flushing) != 0) {
        file_discarded_locked(file, 0, "out of memory");
        file->lost_error = -ENOMEM;
    }
    file_record_merge_locked(file);
    file->active_since = file->since;
    file_restart_age_locked(file);
}

void file_rebase_locked(struct file *file, const struct file_attr *attr)
{
    struct file_basis *basis = &file->active.basis;

    if (basis->is_late && attr->data_version == basis->data_version + 1 &&
        attr->mtime_ns == file->flushing.mtime_ns) {
        basis->data_version = attr->data_version;
        basis->mtime_ns = attr->mtime_ns;
    }
}

/* Fetch the file's attributes with an empty commit. Unlike a read, that never
 * waits for a flush, so the caller may hold flush_lock. */
static int fetch_attr(struct file *file,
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

static void conclude_locked(struct file *file,
                            enum commit_outcome outcome,
                            const struct file_attr *attr)
{
    if (outcome == COMMIT_APPLIED && attr->data_version == 0) {
        file->is_gone = true;
    } else if (outcome == COMMIT_APPLIED) {
        file_rebase_locked(file, attr);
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
        file_set_attr_locked(file, attr);
        file_drop_layout_locked(file);
    }
    if (outcome == COMMIT_APPLIED &&
        attr->mtime_ns == file->flushing.mtime_ns) {
        file_set_base_locked(file);
    }
    file_end_flush_locked(file);
}

int file_resolve_held(struct file *file)
{
    struct file_attr attr = { 0 };
    struct file_last_write last = { 0 };
    enum commit_outcome outcome;
    int rc;

    if (file->ticket == NULL) {
        return 0;
    }
    assert(file->flushing_state == FLUSHING_IN_DOUBT);
    rc = commit_ticket_resolve(file->ticket, &outcome);
    if (rc == 0 && outcome != COMMIT_NOT_APPLIED) {
        rc = fetch_attr(file, &attr, &last);
    }
    if (rc != 0) {
        return rc;
    }
    LOCK_GUARD(&file->lock);
    if (outcome == COMMIT_FORGOTTEN) {
        outcome = infer_locked(file, &attr, &last);
    }
    conclude_locked(file, outcome, &attr);
    return 0;
}

static bool may_be_overtaken_locked(const struct file *file,
                                    const struct pending *pending)
{
    return pending->basis.is_late && !pending_is_empty(pending) &&
           file->attr.data_version > pending->basis.data_version &&
           file->attr.data_version > file->checked_version;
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
    }
    (void)pthread_mutex_unlock(&file->lock);
    if (!probe.basis.is_late) {
        return 0;
    }
    rc = meta->commit(meta, &commit, &attr);
    if (rc != 0 && rc != -EUCLEAN && rc != -ESTALE) {
        return rc;
    }
    LOCK_GUARD(&file->lock);
    if (rc == 0) {
        file->checked_version = attr.data_version;
    } else if (file->active.basis.is_late &&
               file->active.basis.data_version == probe.basis.data_version) {
        if (file->active.promised > 0) {
            return file_drop_conflict_locked(file);
        }
        file_discarded_locked(file, file->active.map.bytes,
                              "another client has written to the file since");
        file->lost_error = -EIO;
        pending_discard(&file->active);
        file_trim_promise_locked(file);
        file_record_locked(file);
    }
    return 0;
}

/* Whether the file has changed beneath pending data whose session may have
 * expired unnoticed. Such data is not marked as late yet. */
static bool needs_session_check_locked(const struct file *file)
{
    return file_is_dirty_locked(file) &&
           file->attr.data_version > file->base.data_version &&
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
    return is_needed ? fetch_attr(file, &unused, NULL) : 0;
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
        (void)pthread_mutex_lock(&file->flush_lock);
    } else if (!file_lock_unless_stalled(file)) {
        return 0;
    }
    do { /* a commit that finds its session expired fails */
        number = session_number(session);
        rc = file_resolve_held(file);
        rc = rc != 0 ? rc : check_session_held(file);
        rc = rc != 0 ? rc : drop_overtaken_held(file);
    } while (rc == -EIO && session_number(session) != number);
    (void)pthread_mutex_unlock(&file->flush_lock);
    return rc;
}
