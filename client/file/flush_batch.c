#include "client/file/flush_batch.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/thread/lock_guard.h"

#include "client/data/log_record.h"
#include "client/file/flush_impl.h"

/* ------------------------------------------------------------------- taking */

int flush_add_object(struct flush *flush,
                     struct log_object *log,
                     struct flush_item *item)
{
    int rc = ARRAY_GROW(&flush->objects, flush->n_objects);

    if (rc == 0) {
        flush->objects[flush->n_objects] = (struct flush_object){
            .log = log, .item = item, .info_index = NO_INDEX
        };
        log->tag = (uint32_t)flush->n_objects++;
    }
    return rc;
}

/* The object that holds the source's data. */
static struct flush_object *object_of(struct flush *flush,
                                      const struct source *source)
{
    uint32_t index = source->log->tag;

    assert(flush->objects != NULL && index < flush->n_objects);
    return &flush->objects[index];
}

/* Decide whether the taken data must be synced, and under which condition the
 * shard may apply it. Both follow from the same view of the file. */
static void choose_basis_locked(const struct flush *flush,
                                struct flush_item *item)
{
    struct file *file = item->file;

    item->basis = file->flushing.basis;
    EXTENT_MAP_FOR_EACH (extent, &file->flushing.map) {
        if (extent.source->log != NULL) {
            item->must_sync = item->must_sync || flush->how != FLUSH_COMMIT ||
                              item->basis.is_late ||
                              file_replaces_locked(file, extent.offset);
            item->basis.must_match = !item->must_sync;
            break;
        }
    }
    file->ticket_version =
        file_has_attr_locked(file) ? file->attr.data_version : 0;
    if (!item->basis.is_late) {
        item->basis.data_version =
            file_has_attr_locked(file) ? file->attr.data_version : UINT64_MAX;
        item->basis.mtime_ns = file->attr.mtime_ns;
        item->basis.attr_version = file->attr.attr_version;
    }
}

/* Whether the bytes are few enough to go inline, and all in memory. */
static bool choose_inline_locked(const struct flush *flush, struct file *file)
{
    bool is_urgent = file->urgent_until_ms > clock_mono_ms();
    bool is_synced =
        flush->how == FLUSH_INLINE ||
        (flush->how == FLUSH_COMMIT && file->removed_at == OP_POSITION_NONE &&
         (is_urgent || file->syncs_until_ms > clock_mono_ms()));
    const uint8_t *data;
    size_t length;

    if ((!is_synced && flush->how != FLUSH_DEFER) ||
        file->flushing.n_objects != 1 ||
        !log_object_is_short(file->flushing.objects[0], &data, &length) ||
        length > FILE_INLINE_WRITE_MAX) {
        return false;
    }
    if (flush->how == FLUSH_DEFER) {
        return true;
    }
    file->inlined.is_synced_here = true;
    return file_may_inline_locked(file) ||
           (is_urgent && file->inlined.ranges.bytes == 0);
}

bool flush_is_in_pool(const struct flush_object *object)
{
    return object_id_pool(&object->log->source.info.id) ==
           file_pool(object->item->file);
}

/* Move the file's pending bytes to `flushing`. */
static void take(struct flush *flush, struct flush_item *item)
{
    struct file *file = item->file;

    LOCK_GUARD(&file->lock);
    file_order_taken_locked(file);
    item->is_taken = item->rc == 0 && !pending_is_empty(&file->active);
    if (item->is_taken) {
        file_begin_flush_locked(file);
        state_move(&file_age_machine, &file->age_state, AGE_OLD);
        file_restart_age_locked(file);
        choose_basis_locked(flush, item);
        item->is_inline = choose_inline_locked(flush, file);
        item->is_promised = file->flushing.promised > 0;
        item->is_pinned = item->is_promised || file->flushing.is_guarded;
        item->destroys = file_destroys_locked(file, &file->flushing);
        item->rc = item->destroys ? file_check_destroy_locked(file) : 0;
        if (flush->how == FLUSH_DEFER && !item->is_inline &&
            file->flushing.n_objects > 0) {
            flush_fail_item(item, -ERESTART);
        }
        flush->wait = item->is_pinned ? LOG_WAIT_BRIEF : flush->wait;
        file->storing_since_ms =
            flush->wait == LOG_WAIT_FULL ? clock_mono_ms() : 0;
    }
}

/* Whether the file's data may be dropped: its removal precedes the commit, or
 * it is removed and data cannot be stored now. */
static bool may_drop(const struct flush *flush, struct file *file)
{
    uint64_t removed_at;

    (void)pthread_mutex_lock(&file->lock);
    removed_at = file->removed_at;
    (void)pthread_mutex_unlock(&file->lock);
    return removed_at != OP_POSITION_NONE &&
           (removed_at <= flush->op_position || flush->store->is_failing ||
            objio_lacks_nodes(flush->store->config.objio));
}

/* Find the objects of what has been taken. */
static void list_objects(struct flush *flush, struct flush_item *item)
{
    const struct pending *pending = &item->file->flushing;

    if (!item->is_taken || item->is_inline || item->rc != 0) {
        return;
    }
    item->is_dropped = may_drop(flush, item->file);
    /* Only the holder of flush_lock changes `flushing`. */
    for (size_t i = 0; i < pending->n_objects && item->rc == 0; i++) {
        item->rc = flush_add_object(flush, pending->objects[i], item);
    }
    EXTENT_MAP_FOR_EACH (extent, &pending->map) {
        if (item->rc == 0 && !item->is_dropped && extent.source->log != NULL) {
            object_of(flush, extent.source)->is_live = true;
        }
    }
}

/* --------------------------------------------------------------- committing */

static int emit(struct flush *flush, const struct extent *extent)
{
    int rc = ARRAY_GROW(&flush->extents, flush->n_extents);

    if (rc == 0) {
        flush->extents[flush->n_extents++] = *extent;
    }
    return rc;
}

/* Index of the object in the commit. */
static uint32_t name_object(struct flush *flush, struct flush_object *object)
{
    if (object->info_index == NO_INDEX) {
        object->info_index = (uint32_t)flush->n_infos;
        (void)log_object_info(object->log, &flush->infos[flush->n_infos++]);
    }
    return object->info_index;
}

/* Commit an extent of the map. */
static int emit_mapped(struct flush *flush, const struct map_extent *mapped)
{
    struct flush_object *object = object_of(flush, mapped->source);
    struct extent extent = { .offset = mapped->offset,
                             .length = mapped->length,
                             .object_offset = mapped->source_offset };

    if (object->is_packed) {
        extent.object_offset += object->pack_offset;
        object = &flush->objects[flush->pack_index];
    }
    extent.object = name_object(flush, object);
    extent.source = &object->log->source;
    return emit(flush, &extent);
}

/* Commit an extent of the item's map, in the form that suits its source. */
static int emit_pending(struct flush *flush,
                        const struct flush_item *item,
                        const struct map_extent *mapped)
{
    int rc = 0;

    if (mapped->source->log != NULL && !item->is_inline) {
        return emit_mapped(flush, mapped);
    }
    for (uint64_t at = 0; rc == 0 && at < mapped->length;) {
        const struct extent piece = pending_inline_piece(mapped, at);

        rc = emit(flush, &piece);
        at += piece.length;
    }
    return rc;
}

/* Many blocks of a dropped file may be stored already. Committing their objects
 * without extents makes them garbage, which frees the space long before a scrub
 * would. */
static void name_dropped_objects(struct flush *flush,
                                 const struct flush_item *item)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];

        if (object->item == item && log_object_was_sent(object->log) &&
            flush_is_in_pool(object)) {
            flush->infos[name_object(flush, object)].missing = 0;
        }
    }
}

/* Build the item's extents. Returns false if there is nothing to commit. */
static bool build_item(struct flush *flush, struct flush_item *item)
{
    const struct pending *pending = &item->file->flushing;
    bool grows;

    item->first_extent = flush->n_extents;
    if (item->is_dropped) {
        name_dropped_objects(flush, item);
        return true; /* an empty write, which carries the removal */
    }
    EXTENT_MAP_FOR_EACH (extent, &pending->map) {
        flush_fail_item(item, emit_pending(flush, item, &extent));
    }
    if (item->rc != 0) {
        flush->n_extents = item->first_extent;
        return false;
    }
    item->n_extents = flush->n_extents - item->first_extent;
    LOCK_GUARD(&item->file->lock);
    grows = !file_has_attr_locked(item->file) ||
            pending->end > item->file->attr.size;
    return item->n_extents > 0 || grows || pending->set.valid != 0 ||
           pending_has_cuts(pending);
}

/* Record that an object of the file is committed but not yet durable. If memory
 * runs out, sync it now. */
static void note_unsynced(struct flush *flush,
                          struct file *file,
                          struct log_object *log)
{
    int rc = unsynced_add(&flush->store->unsynced, file->ino, log);

    if (rc != 0) {
        rc = log_object_sync(log, flush->wait);
    }
    if (rc != 0) {
        LOCK_GUARD(&file->lock);
        file->lost_error = rc;
    }
}

/* Mark the commit's objects as committed, and record those that are not yet
 * durable. This includes a commit in doubt, which the shard may have
 * applied. */
static void objects_committed(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];
        const struct flush_item *item = object->item;

        if (item == NULL || item->rc != 0 || item->is_dropped) {
            continue;
        }
        if (object->is_packed) {
            object = &flush->objects[flush->pack_index];
        }
        if (object->info_index != NO_INDEX) {
            object->log->committed = true;
            if (!object->log->is_synced) {
                note_unsynced(flush, item->file, object->log);
            }
        }
    }
}

static void add_write(const struct flush *flush,
                      const struct flush_item *item,
                      struct file_commit *commit,
                      struct file_write *ret_write)
{
    const struct pending *pending = &item->file->flushing;

    *ret_write = (struct file_write){
        .ino = item->file->ino,
        .extents = flush->extents + item->first_extent,
        .n_extents = item->n_extents,
        .end = item->is_dropped ? 0 : pending->end,
        .sets_size = pending->sets_size && !item->is_dropped,
        .holes = item->is_dropped ? NULL : &pending->holes,
        .mtime_ns = pending->mtime_ns,
        .set = pending->set,
        .basis = item->basis,
        .is_encrypted = policy_is_encrypted(item->file->policy),
    };
    commit->is_promised = commit->is_promised || item->is_promised;
    if (item->destroys) {
        commit->destroys = true;
        commit->n_losses = MIN(commit->n_losses, pending->n_losses);
    }
}

static void record_objects(const struct flush *flush)
{
    uint64_t packed[FLUSH_FILES_MAX];
    size_t n = 0;

    for (size_t i = 0; i < flush->n_objects; i++) {
        const struct flush_object *object = &flush->objects[i];

        if (!object->is_live || object->item->rc != 0) {
            continue;
        }
        if (!object->is_packed && object->info_index != NO_INDEX) {
            log_object_record(object->log, &object->item->file->ino, 1);
        } else if (object->is_packed &&
                   (n == 0 || packed[n - 1] != object->item->file->ino)) {
            packed[n++] = object->item->file->ino;
        }
    }
    if (n > 0) {
        log_object_record(flush->pack, packed, n);
    }
}

/* Enter in the ledger what the commit has. Returns its id. */
static uint64_t record_commit(struct flush *flush,
                              struct flush_item **committing,
                              size_t n)
{
    if (flush->store->config.meta->ledger == NULL) {
        return 0;
    }
    flush->id = ++flush->store->n_commits;
    for (size_t i = 0; i < n; i++) {
        struct file *file = committing[i]->file;

        LOCK_GUARD(&file->lock);
        file->recorded.commit = flush->id;
        file_record_locked(file);
    }
    record_objects(flush);
    return flush->id;
}

static int call_commit(struct flush *flush,
                       struct flush_item **committing,
                       size_t n)
{
    struct file_meta *meta = flush->store->config.meta;
    struct file_write *writes = calloc(n, sizeof *writes);
    struct file_attr *attrs = calloc(n, sizeof *attrs);
    struct file_commit commit = { .objects = flush->infos,
                                  .n_objects = flush->n_infos,
                                  .writes = writes,
                                  .n_writes = n,
                                  .op_position = flush->op_position,
                                  .is_deferred = flush->how == FLUSH_DEFER,
                                  .n_losses = UINT64_MAX,
                                  .session = flush->session,
                                  .ret_ticket = &flush->ticket };
    int rc = writes != NULL && attrs != NULL ? 0 : -ENOMEM;

    for (size_t i = 0; i < n && rc == 0; i++) {
        add_write(flush, committing[i], &commit, &writes[i]);
    }
    if (rc == 0) {
        commit.id = record_commit(flush, committing, n);
        rc = meta->commit(meta, &commit, attrs);
    }
    if (rc == 0 || flush->ticket != NULL) {
        objects_committed(flush);
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        file_committed(committing[i]->file, &writes[i], &attrs[i]);
    }
    free(writes);
    free(attrs);
    return rc;
}

/* A shard refuses the objects of a lost session with -EINVAL until it has
 * expired that session too, which each shard does independently. */
static bool has_object_of_lost_session(const struct flush *flush)
{
    for (size_t i = 0; i < flush->n_infos; i++) {
        if (object_id_session(&flush->infos[i].id) != flush->session) {
            return true;
        }
    }
    return false;
}

/* The shard has refused a commit as stale. Returns whether another attempt may
 * succeed: without the condition, or with the bytes under new ids. */
static bool recover_stale(const struct flush *flush, struct flush_item *item)
{
    if (flush->n_items > 1 || item->is_dropped || item->was_refused) {
        return false;
    }
    if (item->basis.must_match) {
        return true;
    }
    for (size_t i = 0; i < flush->n_objects; i++) {
        flush->objects[i].log->needs_copy = true;
    }
    item->was_refused = flush->n_infos > 0;
    return item->was_refused;
}

/* A shard also refuses, with -EINVAL, a key that an outdated map has selected.
 * Returns whether the item has encrypted data, which the next attempt then
 * encrypts again. */
static bool renew_keys(const struct flush *flush, struct flush_item *item)
{
    bool is_encrypted = policy_is_encrypted(item->file->policy);

    for (size_t i = 0; i < flush->n_objects; i++) {
        struct log_object *log = flush->objects[i].log;

        if (flush->objects[i].item == item &&
            object_id_key(&log->source.info.id) != 0) {
            log->needs_copy = item->was_refused = is_encrypted = true;
        }
    }
    return is_encrypted;
}

static void fail_commit(struct flush *flush, struct flush_item *item, int rc)
{
    bool is_restart =
        rc == -ESTALE
            ? recover_stale(flush, item)
            : session_number(flush->store->config.session) != flush->session;

    if (rc == -ERR_SLOT_MOVED ||
        (rc == -EINVAL &&
         (has_object_of_lost_session(flush) || renew_keys(flush, item)))) {
        rc = -EBUSY;
    }
    if (rc == -EUCLEAN && !is_restart && flush->n_items == 1 &&
        !item->is_dropped) {
        rc = file_flush_combine(rc, file_keep_conflict_held(item->file));
    }
    is_restart = is_restart || rc == -ECANCELED ||
                 (rc == -EAGAIN && flush->how == FLUSH_DEFER);
    item->rc = is_restart ? -ERESTART : rc;
    if (flush->ticket != NULL) {
        item->file->ticket = commit_ticket_ref(flush->ticket);
    }
}

/* The data may have outlived its lease while it was being stored. */
static void end_storing(struct flush_item *item)
{
    struct file *file = item->file;

    LOCK_GUARD(&file->lock);
    file->storing_since_ms = 0;
    if (item->is_taken && file->flushing.basis.is_late &&
        !item->basis.is_late) {
        flush_fail_item(item, -ERESTART);
    }
}

/* The commit carries the ops that follow the data of all items. If promised
 * data is missing from it, the files must be flushed one by one (W2). */
static void keep_order(struct flush *flush)
{
    bool is_incomplete = false;

    for (size_t i = 0; i < flush->n_items; i++) {
        is_incomplete = is_incomplete || (flush->items[i].rc != 0 &&
                                          flush->items[i].is_promised);
    }
    for (size_t i = 0; is_incomplete && i < flush->n_items; i++) {
        flush_fail_item(&flush->items[i], -ERESTART);
    }
}

static void commit(struct flush *flush)
{
    struct flush_item *committing[FLUSH_FILES_MAX];
    size_t n = 0;

    flush->infos = calloc(flush->n_objects + 1, sizeof flush->infos[0]);
    for (size_t i = 0; i < flush->n_items; i++) {
        struct flush_item *item = &flush->items[i];

        if (!item->is_taken) {
            continue;
        }
        if (flush->infos == NULL) {
            flush_fail_item(item, -ENOMEM);
        } else if (item->rc == 0 && build_item(flush, item)) {
            committing[n++] = item;
        }
    }
    if (n > 0) {
        int rc = call_commit(flush, committing, n);

        for (size_t i = 0; i < n && rc != 0; i++) {
            fail_commit(flush, committing[i], rc);
        }
    }
}

/* --------------------------------------------------------------- finishing */

static const char *describe_loss(const struct flush_item *item)
{
    if (item->rc == -EUCLEAN) {
        return "another client has changed or removed the file since";
    }
    if (item->rc == -ECANCELED) {
        return "they would overwrite data after an earlier change was lost";
    }
    return item->loss != NULL ? item->loss
                              : "the shard rejected the commit as stale";
}

/* The taken data has not been committed, and is not in doubt. */
static void finish_failed_locked(const struct flush *flush,
                                 struct flush_item *item)
{
    struct file *file = item->file;
    uint64_t size = file->flushing.map.bytes;

    if (file->is_gone) {
        return;
    }
    if (file->flushing.is_fenced) {
        file_discarded_locked(file, size, "lock expired");
        file->lost_error = -EIO;
    } else if (!flush_error_is_permanent(item->rc) || flush->n_items > 1) {
        file_redirty_locked(file);
    } else if (item->rc != -ENOENT && !item->is_dropped) {
        file_discarded_locked(file, size, describe_loss(item));
    }
}

static void finish_item(struct flush *flush, struct flush_item *item)
{
    struct file *file = item->file;

    LOCK_GUARD(&file->lock);
    if (item->rc == 0 || !file_has_failed(file)) {
        state_move_atomic(&file_flushed_machine, &file->flushed_state,
                          item->rc == 0 ? FLUSHED_OK : FLUSHED_FAILED);
    }
    file->order.may_retry = item->rc != 0 && file->since != OP_POSITION_NONE;
    if (item->rc != 0 && item->rc != -ERESTART) {
        file_left_behind_locked(file);
    }
    if (file->ticket != NULL) {
        state_move(&file_flushing_machine, &file->flushing_state,
                   FLUSHING_IN_DOUBT);
        file_check_locked(file);
        return;
    }
    if (item->rc != 0 && item->is_taken) {
        finish_failed_locked(flush, item);
    } else if (item->is_taken) {
        /* What could not be stored before is stored now. */
        file->put_error = 0;
    }
    if ((item->rc == -ENOSPC || item->rc == FLUSH_STALLED) &&
        !file_is_pinned_locked(file) && file->active.basis.is_late) {
        state_move_atomic(&file_flushed_machine, &file->flushed_state,
                          FLUSHED_STUCK);
    } else {
        file_unstick_locked(file);
    }
    file_end_flush_locked(file);
    if (file->order.hold == HOLD_TAKEN && file->promised == 0 &&
        item->rc != -ERESTART && !file_error_is_transient(item->rc)) {
        file_order_release_locked(file);
    }
    if (pending_is_empty(&file->active)) {
        file_set_clean_locked(file);
    } else {
        file_renew_since_locked(file);
        file_record_locked(file);
    }
}

static void clean_up(struct flush *flush)
{
    if (flush->id != 0 && flush->ticket == NULL) {
        ledger_erase(flush->store->config.meta->ledger,
                     LEDGER_KEY(LEDGER_OUTCOMES, flush->id, 0));
    }
    log_object_retire(flush->pack);
    commit_ticket_unref(flush->ticket);
    log_object_unref(flush->pack);
    free(flush->objects);
    free(flush->extents);
    free(flush->infos);
}

/* Resolve earlier commits that are in doubt. A file whose commit stays in doubt
 * is left out of the batch. */
static void resolve(struct flush_item *items, size_t n)
{
    int rc = 0;

    for (size_t i = 0; i < n; i++) {
        if (items[i].file->ticket != NULL) {
            rc = rc != 0 ? rc : file_resolve_held(items[i].file);
            items[i].rc = rc;
        }
    }
}

bool flush_error_is_permanent(int rc)
{
    return rc == -ENOENT || rc == -ESTALE || rc == -EUCLEAN || rc == -ECANCELED;
}

void flush_batch_run(struct file_store *store,
                     struct flush_item *items,
                     size_t n,
                     enum flush_how how,
                     enum log_wait wait)
{
    struct flush batch = {
        .store = store, .how = how, .wait = wait, .items = items, .n_items = n
    };
    struct flush *flush = &batch;
    bool is_any_taken = false;
    uint64_t now;

    assert(n <= FLUSH_FILES_MAX);
    assert(n == 1 || wait == LOG_WAIT_BRIEF); /* W4 */
    /* Before the data is taken: if the session is lost from here on, the data
     * is not sent under the next one without being checked again. */
    flush->session = session_number(store->config.session);
    resolve(items, n);
    now = session_last_deferred(store->config.session);
    for (size_t i = 0; i < flush->n_items; i++) {
        take(flush, &items[i]);
        is_any_taken = is_any_taken || items[i].is_taken;
    }
    if (is_any_taken) {
        flush->op_position = how == FLUSH_DEFER
                                 ? items[0].file->since
                                 : file_order_position(items, n, now);
    }
    for (size_t i = 0; i < flush->n_items; i++) {
        list_objects(flush, &items[i]);
    }
    flush_store(flush);
    for (size_t i = 0; i < flush->n_items; i++) {
        end_storing(&items[i]);
    }
    keep_order(flush);
    commit(flush);
    for (size_t i = 0; i < flush->n_items; i++) {
        finish_item(flush, &flush->items[i]);
    }
    clean_up(flush);
}
