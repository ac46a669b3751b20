/* The step of a flush that commits its durable data at the shard.
 *
 * The files of a batch usually share one commit, which follows the deferred ops
 * that go with it. If a deferred rename replaces a file by one of them, that
 * file gets a commit of its own, just before the rename. All still share one
 * message, so replacing many files costs no more round trips than creating
 * them:
 *
 *   create a, COMMIT a, rename a, create b, COMMIT b, rename b, ..., COMMIT
 * rest
 *
 * A commit fails for all of its items, and fail_commit() finds the outcome:
 *
 * - The objects are too old, or the session has been replaced: FLUSH_RESTART.
 *   The next attempt copies the objects if need be.
 * - The shard has yet to expire the objects' session, the file has moved, or
 *   the key is outdated: FLUSH_NOT_READY.
 * - The objects lack the redundancy that a newer map requires: FLUSH_NOT_READY.
 *   The first attempt with that map copies them.
 * - Another client has overtaken late data: FLUSH_LOST. Promised data is first
 *   saved in a new file (file_conflict.h).
 * - A replay of the mount's journal has applied late data: FLUSH_OK, once the
 *   file is flushed alone.
 * - Any other error has the outcome that flush_result_of() gives it. If the op
 *   was sent, an earlier transmission may have been applied, so the items also
 *   get a ticket and are in doubt. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "common/thread/lock_guard.h"

#include "client/file/flush_impl.h"
#include "client/ledger/ledger.h"
#include "client/meta/lost_reply.h"

/* The commits of a batch. Each has a run of `items`, and the same run of
 * `writes` and `attrs`. */
struct flush_commits {
    struct flush_item *items[FLUSH_FILES_MAX]; /* borrowed; by op_position */
    size_t n_items;
    struct file_write *writes;      /* owned */
    struct file_attr *attrs;        /* owned */
    struct file_commit_part *parts; /* owned */
    struct commit_ticket **tickets; /* owned, one per part; counted or NULL */
    size_t n_parts;
    struct extent *extents; /* owned */
    size_t n_extents;
    struct object_info *infos; /* owned; the pack may be there once per part */
    size_t n_infos;
    size_t first_info; /* of the part that is being built */
};

/* ------------------------------------------------------------------ extents */

static int emit(struct flush *flush, const struct extent *extent)
{
    int rc = ARRAY_GROW(&flush->commits->extents, flush->commits->n_extents);

    if (rc == 0) {
        flush->commits->extents[flush->commits->n_extents++] = *extent;
    }
    return rc;
}

/* Returns the index of the object in the commit that is being built. */
static uint32_t name_object(struct flush *flush, struct flush_object *object)
{
    struct flush_commits *commits = flush->commits;

    if (object->info_index == NO_INDEX ||
        object->info_index < commits->first_info) {
        assert(commits->n_infos < flush->n_objects + flush->n_items);
        object->log->was_named = true;
        object->info_index = (uint32_t)commits->n_infos;
        (void)log_object_info(object->log, &commits->infos[commits->n_infos++]);
    }
    return object->info_index - (uint32_t)commits->first_info;
}

/* Commit an extent whose bytes are at `offset` in the object. */
static int emit_stored(struct flush *flush,
                       const struct map_extent *mapped,
                       struct flush_object *object,
                       uint64_t offset)
{
    const struct extent extent = { .offset = mapped->offset,
                                   .length = mapped->length,
                                   .object_offset = offset,
                                   .object = name_object(flush, object),
                                   .source = &object->log->source };

    assert(object->log->is_synced); /* W7 */
    return emit(flush, &extent);
}

/* Commit an extent of the map. */
static int emit_mapped(struct flush *flush, const struct map_extent *mapped)
{
    struct flush_object *object = flush_object_of(flush, mapped->source);

    assert(object->is_live);
    return object->is_packed
               ? emit_stored(flush, mapped, &flush->objects[flush->pack_index],
                             object->pack_offset + mapped->source_offset)
               : emit_stored(flush, mapped, object, mapped->source_offset);
}

/* Commit an extent of the item's map, in the form that suits its source. */
static int emit_pending(struct flush *flush,
                        const struct flush_item *item,
                        const struct map_extent *mapped)
{
    int rc = 0;

    if (mapped->source->log != nullptr && !item->is_inline) {
        return emit_mapped(flush, mapped);
    }
    if (item->is_small_packed && flush->pack->is_synced) {
        return emit_stored(flush, mapped, &flush->objects[flush->pack_index],
                           item->small_offset + mapped->source_offset);
    }
    for (uint64_t at = 0; rc == 0 && at < mapped->length;) {
        const struct extent piece = pending_inline_piece(mapped, at);

        rc = emit(flush, &piece);
        at += piece.length;
    }
    return rc;
}

/* An object that the shard may have refused must not fail the commit of other
 * data again, and one that it may have deleted must not come back. */
static bool may_give_up(const struct log_object *log)
{
    return !log->needs_copy && !log->committed && !log->was_named;
}

/* Many blocks of a dropped file, or of data that has been overwritten, may be
 * stored already. Committing their objects without extents makes them garbage,
 * which frees the space long before a scrub would. */
static void name_dead_objects(struct flush *flush,
                              const struct flush_item *item)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];

        if (object->item == item && !object->is_live &&
            (item->is_dropped || may_give_up(object->log)) &&
            log_object_was_sent(object->log) && flush_is_in_pool(object)) {
            (void)name_object(flush, object);
            flush->commits->infos[object->info_index].missing = 0;
        }
    }
}

/* Build the item's extents. Returns false if there is nothing to commit. */
static bool build_item(struct flush *flush, struct flush_item *item)
{
    const struct pending *pending = item->view->flushing;
    bool grows;

    assert(item->is_taken && flush_item_is_ok(item));
    item->first_extent = flush->commits->n_extents;
    if (item->is_dropped) {
        name_dead_objects(flush, item);
        return true; /* an empty write, which carries the removal */
    }
    EXTENT_MAP_FOR_EACH (extent, &pending->map) {
        flush_fail_item(item,
                        flush_result_of(emit_pending(flush, item, &extent)));
    }
    if (!flush_item_is_ok(item)) {
        flush->commits->n_extents = item->first_extent;
        return false;
    }
    item->n_extents = flush->commits->n_extents - item->first_extent;
    /* A commit without objects may be deferred, and so must not be refused. */
    if (flush->commits->n_infos > flush->commits->first_info) {
        name_dead_objects(flush, item);
    }
    LOCK_GUARD(item->view->lock);
    grows =
        !file_view_has_attr(item->view) || pending->end > item->view->attr.size;
    return item->n_extents > 0 || grows || pending->set.valid != 0 ||
           pending_has_cuts(pending) || pending->preallocated.count > 0;
}

/* ------------------------------------------------------------------ commits */

static void add_write(const struct flush *flush,
                      const struct flush_item *item,
                      struct file_commit *commit,
                      struct file_write *ret_write)
{
    const struct pending *pending = item->view->flushing;

    assert(item->first_extent + item->n_extents <= flush->commits->n_extents);
    *ret_write = (struct file_write){
        .ino = item->view->ino,
        .extents = flush->commits->extents + item->first_extent,
        .n_extents = item->n_extents,
        .end = item->is_dropped ? 0 : pending->end,
        .sets_size = pending->sets_size && !item->is_dropped,
        .holes = item->is_dropped ? nullptr : &pending->holes,
        .preallocated = item->is_dropped ? nullptr : &pending->preallocated,
        .mtime_ns = pending->mtime_ns,
        .set = pending->set,
        .basis = item->basis,
        .changes = file_flushing_changes(item->file),
        .is_open = item->is_open,
        .is_encrypted = policy_is_encrypted(file_policy(item->file)),
        .has_default_policy = file_policy(item->file) == 0,
    };
    if (item->destroys) {
        commit->destroys = true;
        commit->n_losses = MIN(commit->n_losses, pending->n_losses);
    }
}

/* Returns the number of items that have data to commit. They are in `sorted`,
 * by op_position and otherwise in their order. */
static size_t sort_items(struct flush *flush, struct flush_item **sorted)
{
    size_t n = 0;

    for (size_t i = 0; i < flush->n_items; i++) {
        struct flush_item *item = &flush->items[i];
        size_t at = n;

        if (!item->is_taken || !flush_item_is_ok(item)) {
            continue;
        }
        for (; at > 0 && sorted[at - 1]->op_position > item->op_position;
             at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = item;
        n++;
    }
    return n;
}

/* A full shard rejects a whole message if one of its commits has no grant, and
 * that would break the promises in it. So all commits of a batch share the
 * grant, as all files of one commit do. */
static bool has_promise(const struct flush *flush)
{
    for (size_t i = 0; i < flush->n_items; i++) {
        if (flush->items[i].is_promised) {
            return true;
        }
    }
    return false;
}

/* Add a commit of these items, unless they have nothing to commit. */
static void build_part(struct flush *flush, struct flush_item **items, size_t n)
{
    struct flush_commits *commits = flush->commits;
    size_t first = commits->n_items;

    commits->first_info = commits->n_infos;
    for (size_t i = 0; i < n; i++) {
        if (build_item(flush, items[i])) {
            commits->items[commits->n_items++] = items[i];
        }
    }
    if (commits->n_items == first) {
        return;
    }
    commits->parts[commits->n_parts] = (struct file_commit_part){
        .commit = { .objects = &commits->infos[commits->first_info],
                    .n_objects = commits->n_infos - commits->first_info,
                    .writes = &commits->writes[first],
                    .n_writes = commits->n_items - first,
                    .op_position = items[0]->op_position,
                    .is_promised = has_promise(flush),
                    .is_deferred = flush->how == HOW_DEFER,
                    .n_losses = UINT64_MAX,
                    .session = flush->session,
                    .ret_ticket = &commits->tickets[commits->n_parts] },
        .ret_attrs = &commits->attrs[first],
    };
    commits->n_parts++;
}

/* Fill in the writes, now that the extents no longer move, and enter in the
 * ledger which files each commit has. */
static void complete_parts(struct flush *flush)
{
    struct flush_commits *commits = flush->commits;
    bool has_ledger = flush->store->config.meta->ledger != nullptr;
    size_t at = 0;

    for (size_t i = 0; i < commits->n_parts; i++) {
        struct file_commit *commit = &commits->parts[i].commit;

        commit->id = has_ledger ? ++flush->store->n_commits : 0;
        for (size_t end = at + commit->n_writes; at < end; at++) {
            add_write(flush, commits->items[at], commit, &commits->writes[at]);
            if (has_ledger) {
                file_record_commit(commits->items[at]->file, commit->id);
            }
        }
    }
}

/* ------------------------------------------------------------------ results */

/* A shard refuses the objects of a lost session with -EINVAL until it has
 * expired that session too, which each shard does independently. */
static bool has_object_of_lost_session(const struct flush *flush)
{
    for (size_t i = 0; i < flush->commits->n_infos; i++) {
        if (object_id_session(&flush->commits->infos[i].id) != flush->session) {
            return true;
        }
    }
    return false;
}

/* Whether the item's objects are copies that are too new to be orphans, so that
 * something else makes its commit stale. A pause can make copies old too. */
static bool has_new_copies(const struct flush *flush,
                           const struct flush_item *item)
{
    const uint32_t *setting = flush->store->config.orphan_after_s;
    int64_t after_s =
        setting != nullptr ? __atomic_load_n(setting, __ATOMIC_RELAXED) : 0;

    return item->refused_ms != 0 &&
           (after_s == 0 ||
            clock_boot_ms() - item->refused_ms < after_s * 1000 / 2);
}

/* The shard has refused a commit as stale. Returns whether another attempt may
 * succeed: alone, or with the bytes under new ids. */
static bool recover_stale(const struct flush *flush, struct flush_item *item)
{
    if (flush->n_items > 1) {
        return true; /* each file finds out on its own whether it is the cause
                      */
    }
    if (item->is_dropped || has_new_copies(flush, item)) {
        return false;
    }
    for (size_t i = 0; i < flush->n_objects; i++) {
        flush->objects[i].log->needs_copy = true;
    }
    item->refused_ms = clock_boot_ms();
    return flush->commits->n_infos > 0;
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
            log->needs_copy = is_encrypted = true;
            item->refused_ms = clock_boot_ms();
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
    bool is_early = rc == -ERR_SLOT_MOVED || rc == -ERR_MUST_COPY ||
                    (rc == -EINVAL && (has_object_of_lost_session(flush) ||
                                       renew_keys(flush, item)));

    assert(rc != 0 && flush_item_is_ok(item));
    if (rc == -ERR_DUPLICATE) {
        return flush->n_items == 1 && file_was_replayed(item->file) == 0
                   ? flush_result_of(0)
                   : flush_result_for(FLUSH_RESTART);
    }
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

/* Mark the objects that the item's extents refer to. This includes a commit in
 * doubt, which the shard may have applied. */
static void objects_committed(const struct flush *flush,
                              const struct flush_item *item)
{
    const struct flush_commits *commits = flush->commits;

    for (size_t i = 0; i < item->n_extents; i++) {
        const struct source *source =
            commits->extents[item->first_extent + i].source;

        if (source != nullptr) {
            source->log->committed = true;
        }
    }
}

static void take_results(const struct flush *flush)
{
    const struct flush_commits *commits = flush->commits;
    size_t at = 0;

    for (size_t i = 0; i < commits->n_parts; i++) {
        const struct file_commit_part *part = &commits->parts[i];

        assert(part->rc != 0 || commits->tickets[i] == nullptr);
        for (size_t end = at + part->commit.n_writes; at < end; at++) {
            struct flush_item *item = commits->items[at];

            assert(item != nullptr);
            item->ticket = commits->tickets[i];
            if (part->rc == 0 || item->ticket != nullptr) {
                objects_committed(flush, item);
            }
            if (part->rc == 0) {
                file_committed(item->file, &commits->writes[at],
                               &commits->attrs[at]);
            } else {
                item->result = fail_commit(flush, item, part->rc);
            }
        }
    }
}

/* ----------------------------------------------------------------- the step */

/* Make room for `n` items. Errors: -ENOMEM */
static int allocate(struct flush *flush, size_t n)
{
    struct flush_commits *commits = calloc(1, sizeof *commits);

    flush->commits = commits;
    if (commits == nullptr) {
        return -ENOMEM;
    }
    commits->writes = calloc(n, sizeof *commits->writes);
    commits->attrs = calloc(n, sizeof *commits->attrs);
    commits->parts = calloc(n, sizeof *commits->parts);
    commits->tickets = calloc(n, sizeof(struct commit_ticket *));
    commits->infos =
        calloc(flush->n_objects + flush->n_items, sizeof *commits->infos);
    return commits->writes != nullptr && commits->attrs != nullptr &&
                   commits->parts != nullptr && commits->tickets != nullptr &&
                   commits->infos != nullptr
               ? 0
               : -ENOMEM;
}

static void submit(const struct flush *flush)
{
    struct file_meta *meta = flush->store->config.meta;
    struct file_commit_part *parts = flush->commits->parts;

    if (flush->commits->n_parts > 1 ||
        parts->commit.op_position < flush->op_position) {
        meta->commit_parts(meta, parts, flush->commits->n_parts,
                           flush->op_position);
    } else {
        parts->rc = meta->commit(meta, &parts->commit, parts->ret_attrs);
    }
}

void flush_commit(struct flush *flush)
{
    struct flush_item *sorted[FLUSH_FILES_MAX];
    size_t n = sort_items(flush, sorted);

    if (n == 0 || allocate(flush, n) != 0) {
        for (size_t i = 0; i < n; i++) {
            sorted[i]->result = flush_result_of(-ENOMEM);
        }
        return;
    }
    for (size_t first = 0, end = 1; end <= n; end++) {
        if (end == n || sorted[end]->op_position > sorted[first]->op_position) {
            build_part(flush, &sorted[first], end - first);
            first = end;
        }
    }
    if (flush->commits->n_parts > 0) {
        complete_parts(flush);
        submit(flush);
        take_results(flush);
    }
}

void flush_commit_close(struct flush *flush)
{
    struct flush_commits *commits = flush->commits;

    if (commits == nullptr) {
        return;
    }
    for (size_t i = 0; i < commits->n_parts; i++) {
        uint64_t id = commits->parts[i].commit.id;

        if (id != 0 && commits->tickets[i] == nullptr) {
            ledger_erase(flush->store->config.meta->ledger,
                         LEDGER_KEY(LEDGER_OUTCOMES, id, 0));
        }
        commit_ticket_unref(commits->tickets[i]);
    }
    free(commits->writes);
    free(commits->attrs);
    free(commits->parts);
    free(commits->tickets);
    free(commits->extents);
    free(commits->infos);
    free(commits);
}
