/* One attempt to flush a batch of files. flush_batch_run() takes all of them
 * through each step:
 *
 * 1. resolve() finds out what became of earlier commits that are in doubt.
 * 2. file_take() moves each file's pending data to `flushing`, and
 *    file_order_position() chooses the deferred ops that go with the commit.
 * 3. list_objects() finds the objects that have the data, and flush_store()
 *    puts them on the nodes. Short ones are copied into one *pack*. Each file
 *    keeps its own bytes, so a failure leaves no dependencies between the
 *    files.
 * 4. commit() builds the extents, and sends them to the shard in one op.
 * 5. file_finish() and file_conclude() move each file to its next state.
 *
 * Data that replaces durable data is synced in step 3, so that a power failure
 * leaves the old data or the new. The mount's view of the file may be out of
 * date, so a commit of unsynced blocks is conditional on the data version.
 *
 * An item that fails skips to step 5, and the others go on. If it was promised,
 * keep_order() restarts them all instead. If the nodes do not take the pinned
 * data of a single file, that data goes inline.
 *
 * The commit fails for all of its items, and fail_commit() finds the outcome:
 *
 * - The version has changed, the objects are too old, or the session has been
 *   replaced: FLUSH_RESTART. The next attempt syncs or copies the objects.
 * - The shard has yet to expire the objects' session, the file has moved, or
 *   the key is outdated: FLUSH_NOT_READY.
 * - Another client has overtaken late data: FLUSH_LOST. Promised data is first
 *   saved in a new file (file_conflict.h).
 * - Any other error has the outcome that flush_result_of() gives it. If the op
 *   was sent, an earlier transmission may have been applied, so the items also
 *   get a ticket and are in doubt. */
#include "client/file/flush_batch.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/object/policy.h"
#include "common/thread/lock_guard.h"

#include "client/data/log_record.h"
#include "client/file/flush_impl.h"
#include "client/ledger/ledger.h"
#include "client/meta/lost_reply.h"

/* ------------------------------------------------------------------ objects */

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

bool flush_is_in_pool(const struct flush_object *object)
{
    return object_id_pool(&object->log->source.info.id) ==
           file_pool(object->item->file);
}

/* Find the objects of what has been taken. */
static void list_objects(struct flush *flush, struct flush_item *item)
{
    const struct pending *pending = item->view->flushing;

    if (!item->is_taken || item->is_inline || !flush_item_is_ok(item)) {
        return;
    }
    item->is_dropped = file_may_drop(item->file, flush->op_position);
    /* Only the holder of flush_lock changes `flushing`. */
    for (size_t i = 0; i < pending->n_objects && flush_item_is_ok(item); i++) {
        item->result =
            flush_result_of(flush_add_object(flush, pending->objects[i], item));
    }
    EXTENT_MAP_FOR_EACH (extent, &pending->map) {
        if (flush_item_is_ok(item) && !item->is_dropped &&
            extent.source->log != NULL) {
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
        assert(flush->n_infos < flush->n_objects);
        object->info_index = (uint32_t)flush->n_infos;
        (void)log_object_info(object->log, &flush->infos[flush->n_infos++]);
    }
    return object->info_index;
}

/* Commit an extent of the map. */
static int emit_mapped(struct flush *flush, const struct map_extent *mapped)
{
    struct flush_object *object = object_of(flush, mapped->source);
    const struct flush_item *item = object->item;
    struct extent extent = { .offset = mapped->offset,
                             .length = mapped->length,
                             .object_offset = mapped->source_offset };

    assert(object->is_live);
    if (object->is_packed) {
        extent.object_offset += object->pack_offset;
        object = &flush->objects[flush->pack_index];
    }
    assert(item->must_sync ? object->log->is_synced : item->basis.must_match);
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
            assert(!object->is_live);
            flush->infos[name_object(flush, object)].missing = 0;
        }
    }
}

/* Build the item's extents. Returns false if there is nothing to commit. */
static bool build_item(struct flush *flush, struct flush_item *item)
{
    const struct pending *pending = item->view->flushing;
    bool grows;

    assert(item->is_taken && flush_item_is_ok(item));
    item->first_extent = flush->n_extents;
    if (item->is_dropped) {
        name_dropped_objects(flush, item);
        return true; /* an empty write, which carries the removal */
    }
    EXTENT_MAP_FOR_EACH (extent, &pending->map) {
        flush_fail_item(item,
                        flush_result_of(emit_pending(flush, item, &extent)));
    }
    if (!flush_item_is_ok(item)) {
        flush->n_extents = item->first_extent;
        return false;
    }
    item->n_extents = flush->n_extents - item->first_extent;
    LOCK_GUARD(item->view->lock);
    grows =
        !file_view_has_attr(item->view) || pending->end > item->view->attr.size;
    return item->n_extents > 0 || grows || pending->set.valid != 0 ||
           pending_has_cuts(pending);
}

/* Record that an object of the file is committed but not yet durable. If memory
 * runs out, sync it now. */
static void note_unsynced(struct flush *flush,
                          const struct flush_item *item,
                          struct log_object *log)
{
    int rc = unsynced_add(&flush->store->unsynced, item->view->ino, log);

    if (rc != 0) {
        rc = log_object_sync(log, flush->wait);
    }
    if (rc != 0) {
        file_note_result(item->file,
                         (struct flush_result){ FLUSH_LOST, rc, NULL });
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

        if (item == NULL || !flush_item_is_ok(item) || item->is_dropped) {
            continue;
        }
        if (object->is_packed) {
            object = &flush->objects[flush->pack_index];
        }
        if (object->info_index != NO_INDEX) {
            object->log->committed = true;
            if (!object->log->is_synced) {
                note_unsynced(flush, item, object->log);
            }
        }
    }
}

static void add_write(const struct flush *flush,
                      const struct flush_item *item,
                      struct file_commit *commit,
                      struct file_write *ret_write)
{
    const struct pending *pending = item->view->flushing;

    assert(item->first_extent + item->n_extents <= flush->n_extents);
    assert(!item->basis.is_late || !item->basis.must_match);
    *ret_write = (struct file_write){
        .ino = item->view->ino,
        .extents = flush->extents + item->first_extent,
        .n_extents = item->n_extents,
        .end = item->is_dropped ? 0 : pending->end,
        .sets_size = pending->sets_size && !item->is_dropped,
        .holes = item->is_dropped ? NULL : &pending->holes,
        .mtime_ns = pending->mtime_ns,
        .set = pending->set,
        .basis = item->basis,
        .is_open = item->is_open,
        .is_encrypted = policy_is_encrypted(file_policy(item->file)),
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

        if (!object->is_live || !flush_item_is_ok(object->item)) {
            continue;
        }
        if (!object->is_packed && object->info_index != NO_INDEX) {
            log_object_record(object->log, &object->item->view->ino, 1);
        } else if (object->is_packed &&
                   (n == 0 || packed[n - 1] != object->item->view->ino)) {
            assert(n < flush->n_items);
            packed[n++] = object->item->view->ino;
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
        file_record_commit(committing[i]->file, flush->id);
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
                                  .is_deferred = flush->how == HOW_DEFER,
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
    assert(rc != 0 || flush->ticket == NULL);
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
    bool is_encrypted = policy_is_encrypted(file_policy(item->file));

    for (size_t i = 0; i < flush->n_objects; i++) {
        struct log_object *log = flush->objects[i].log;

        if (flush->objects[i].item == item &&
            object_id_key(&log->source.info.id) != 0) {
            log->needs_copy = item->was_refused = is_encrypted = true;
        }
    }
    return is_encrypted;
}

/* Translate the commit's error, and prepare the item for what follows. */
static struct flush_result fail_commit(const struct flush *flush,
                                       struct flush_item *item,
                                       int rc)
{
    bool is_restart =
        rc == -ESTALE
            ? recover_stale(flush, item)
            : session_number(flush->store->config.session) != flush->session;
    bool is_early = rc == -ERR_SLOT_MOVED ||
                    (rc == -EINVAL && (has_object_of_lost_session(flush) ||
                                       renew_keys(flush, item)));

    assert(rc != 0 && flush_item_is_ok(item));
    /* struct file_commit explains these two errors. */
    if (is_restart || rc == -ECANCELED ||
        (rc == -EAGAIN && flush->how == HOW_DEFER)) {
        return flush_result_for(FLUSH_RESTART);
    }
    if (rc == -EUCLEAN && flush->n_items == 1 && !item->is_dropped) {
        int keep_rc = file_keep_conflict_held(item->file);

        rc = keep_rc != 0 ? keep_rc : rc;
    }
    return is_early ? flush_result_for(FLUSH_NOT_READY) : flush_result_of(rc);
}

/* The commit carries the ops that follow the data of all items. If promised
 * data is missing from it, the files must be flushed one by one (W2). */
static void keep_order(struct flush *flush)
{
    bool is_incomplete = false;

    for (size_t i = 0; i < flush->n_items; i++) {
        assert(!flush->items[i].is_promised || flush->items[i].is_pinned);
        is_incomplete = is_incomplete || (!flush_item_is_ok(&flush->items[i]) &&
                                          flush->items[i].is_promised);
    }
    for (size_t i = 0; is_incomplete && i < flush->n_items; i++) {
        flush_fail_item(&flush->items[i], flush_result_for(FLUSH_RESTART));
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
            flush_fail_item(item, flush_result_of(-ENOMEM));
        } else if (flush_item_is_ok(item) && build_item(flush, item)) {
            committing[n++] = item;
        }
    }
    if (n > 0) {
        int rc = call_commit(flush, committing, n);

        for (size_t i = 0; i < n && rc != 0; i++) {
            committing[i]->result = fail_commit(flush, committing[i], rc);
            committing[i]->ticket = flush->ticket;
        }
    }
}

/* --------------------------------------------------------------- finishing */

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
        if (file_is_in_doubt(items[i].file)) {
            rc = rc != 0 ? rc : file_resolve_held(items[i].file);
            items[i].result = flush_result_of(rc);
        }
    }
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
    assert(n == 1 || how != HOW_DEFER);
    /* Before the data is taken: if the session is lost from here on, the data
     * is not sent under the next one without being checked again. */
    flush->session = session_number(store->config.session);
    resolve(items, n);
    now = session_last_deferred(store->config.session);
    for (size_t i = 0; i < flush->n_items; i++) {
        file_take(&items[i], how, &flush->wait);
        is_any_taken = is_any_taken || items[i].is_taken;
    }
    if (is_any_taken) {
        flush->op_position = how == HOW_DEFER
                                 ? items[0].order->since
                                 : file_order_position(items, n, now);
    }
    for (size_t i = 0; i < flush->n_items; i++) {
        list_objects(flush, &items[i]);
    }
    flush_store(flush);
    for (size_t i = 0; i < flush->n_items; i++) {
        file_end_storing(&items[i]);
    }
    keep_order(flush);
    commit(flush);
    for (size_t i = 0; i < flush->n_items; i++) {
        file_finish(&items[i], n == 1);
    }
    clean_up(flush);
    for (size_t i = 0; i < n; i++) {
        file_conclude(&items[i]);
    }
}
