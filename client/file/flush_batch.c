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
 * 4. flush_commit() builds the extents, and sends them to the shard.
 * 5. file_finish() and file_conclude() move each file to its next state.
 *
 * Step 3 syncs the blocks, so no power failure leaves a committed range that
 * cannot be read (W7). The objects of a batch share one sync of each node.
 *
 * An item that fails skips to step 5, and the others go on. If it was promised,
 * keep_order() restarts them all instead. If the nodes do not take the pinned
 * data of a single file, that data goes inline. */
#include "client/file/flush_batch.h"

#include <assert.h>
#include <stdlib.h>

#include "common/array.h"

#include "client/file/flush_impl.h"
#include "client/meta/session_journal.h"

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

struct flush_object *flush_object_of(struct flush *flush,
                                     const struct source *source)
{
    uint32_t index = source->log->tag;

    assert(flush->objects != nullptr && index < flush->n_objects);
    return &flush->objects[index];
}

bool flush_is_in_pool(const struct flush_object *object)
{
    return object_id_pool(&object->log->source.info.id) ==
           file_pool(object->item->file);
}

/* The data of a file must reach the shard before the rename that awaits it. */
static void place_commit(const struct flush *flush, struct flush_item *item)
{
    uint64_t rename =
        item->is_taken && item->is_promised
            ? session_awaiting(flush->store->config.session, item->view->ino,
                               item->base_version)
            : 0;

    item->is_awaited = rename != 0;
    item->op_position = item->is_awaited && rename <= flush->op_position
                            ? rename - 1
                            : flush->op_position;
}

/* Find the objects of what has been taken. */
static void list_objects(struct flush *flush, struct flush_item *item)
{
    const struct pending *pending = item->view->flushing;

    if (!item->is_taken || item->is_inline || !flush_item_is_ok(item)) {
        return;
    }
    item->is_dropped =
        !item->is_awaited && file_may_drop(item->file, flush->op_position);
    if (pending->inherited_size > 0 && !item->is_dropped &&
        flush->how != HOW_DEFER) {
        int rc = flush_copy_inherited(flush, item);

        item->is_inline = rc != 0 && item->is_pinned && flush->n_items == 1;
        if (item->is_inline) {
            return;
        }
        item->result = flush_result_of(rc);
    }
    /* Only the holder of flush_lock changes `flushing`. */
    for (size_t i = 0; i < pending->n_objects && flush_item_is_ok(item); i++) {
        item->result =
            flush_result_of(flush_add_object(flush, pending->objects[i], item));
    }
    EXTENT_MAP_FOR_EACH (extent, &pending->map) {
        if (flush_item_is_ok(item) && !item->is_dropped &&
            extent.source->log != nullptr) {
            flush_object_of(flush, extent.source)->is_live = true;
        }
    }
}

/* --------------------------------------------------------------- finishing */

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

/* In a replay, nothing may overtake data that could not be stored (H9). The
 * files of a batch are therefore flushed singly, and file_flush_held() stops
 * the replay if that fails. Lost blocks lose nothing that the journal has. */
static void keep_replay_order(struct flush *flush, bool was_ok)
{
    bool is_incomplete = false;

    for (size_t i = 0; i < flush->n_items; i++) {
        is_incomplete = is_incomplete || !flush_item_is_ok(&flush->items[i]);
    }
    for (size_t i = 0; is_incomplete && i < flush->n_items; i++) {
        if (flush->n_items > 1 ||
            (was_ok && flush->items[i].result.outcome == FLUSH_LOST)) {
            flush->items[i].result = flush_result_for(FLUSH_RESTART);
        }
    }
}

/* A batch whose commit has failed is not always flushed again. */
static void check_replayed(const struct flush *flush)
{
    for (size_t i = 0; flush->n_items > 1 && i < flush->n_items; i++) {
        const struct flush_result result = flush->items[i].result;

        if (!flush_rule_of(result.outcome).splits_batch) {
            session_stop_replay(flush->store->config.session, result.error);
        }
    }
}

static void clean_up(struct flush *flush)
{
    flush_commit_close(flush);
    log_object_retire(flush->pack);
    log_object_unref(flush->pack);
    free(flush->objects);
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
        .store = store, .how = how, .items = items, .n_items = n
    };
    struct flush *flush = &batch;
    bool is_replay = session_is_replay(store->config.session);
    bool is_any_taken = false;
    bool was_ok;
    uint64_t now;

    assert(n <= FLUSH_FILES_MAX);
    assert(n == 1 || wait == LOG_WAIT_BRIEF); /* W4 */
    assert(n == 1 || how != HOW_DEFER);
    flush->wait = is_replay && n == 1 ? LOG_WAIT_FULL : wait;
    /* Before the data is taken: if the session is lost from here on, the data
     * is not sent under the next one without being checked again. */
    flush->session = session_number(store->config.session);
    resolve(items, n);
    now = session_last_deferred(store->config.session);
    for (size_t i = 0; i < flush->n_items; i++) {
        file_take(&items[i], how, &flush->wait);
        is_any_taken = is_any_taken || items[i].is_taken;
    }
    was_ok = flush_item_is_ok(items);
    if (is_any_taken) {
        flush->op_position = how == HOW_DEFER
                                 ? items[0].order->since
                                 : file_order_position(items, n, now);
    }
    for (size_t i = 0; i < flush->n_items; i++) {
        place_commit(flush, &items[i]);
        list_objects(flush, &items[i]);
    }
    flush_store(flush);
    for (size_t i = 0; i < flush->n_items; i++) {
        file_end_storing(&items[i]);
    }
    keep_order(flush);
    if (is_replay) {
        keep_replay_order(flush, was_ok);
    }
    flush_commit(flush);
    check_replayed(flush);
    for (size_t i = 0; i < flush->n_items; i++) {
        file_finish(&items[i], n == 1);
    }
    clean_up(flush);
    for (size_t i = 0; i < n; i++) {
        file_conclude(&items[i]);
    }
}
