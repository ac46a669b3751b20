#include "client/file/flush_batch.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/object/policy.h"

#include "client/data/log_copy.h"

/* Objects up to this size are packed, up to that many bytes together. */
#define PACK_OBJECT_MAX (256u << 10)
#define PACK_TOTAL_MAX  (8u << 20)

/* A synced write of at most this size is stored inline. */
#define INLINE_WRITE_MAX (64u << 10)

#define NO_INDEX UINT32_MAX

/* An object that a file of the batch wrote to, or the pack. */
struct flush_object {
    struct log_object *log;  /* borrowed: the file's, or `copy` */
    struct log_object *copy; /* counted: committed in its place; or NULL */
    size_t item;             /* index of its item; n_items for the pack */
    bool is_live;            /* extents refer to it */
    bool is_packed;          /* its bytes are committed as part of the pack */
    uint64_t pack_offset;    /* of its bytes in the pack */
    uint32_t info_index;     /* in the commit's objects, or NO_INDEX */
};

struct flush {
    struct file_store *store;
    enum flush_how how;
    struct flush_item *items; /* owned */
    size_t n_items;
    struct flush_object *objects; /* owned; the tag of a log object is its index
                                     here */
    size_t n_objects;
    struct log_object *pack; /* counted, or NULL */
    uint32_t pack_index;     /* in objects */
    struct extent *extents;  /* owned: what is to be committed */
    struct source **sources; /* owned, each borrowed: of the extents; NULL for
                                inline ones */
    size_t n_extents;
    struct object_info *infos;    /* owned: objects to be committed */
    size_t n_infos;               /* at most n_objects */
    uint64_t op_position;         /* see struct file_commit */
    uint64_t session;             /* under which the data was taken */
    struct commit_ticket *ticket; /* counted: the commit is in doubt; or NULL */
};

/* ---------------------------------------------------------------- 1. taking */

static int add_object(struct flush *flush, struct log_object *log, size_t item)
{
    int rc = ARRAY_GROW(&flush->objects, flush->n_objects);

    if (rc == 0) {
        struct flush_object *object = &flush->objects[flush->n_objects];

        memset(object, 0, sizeof *object);
        object->log = log;
        object->item = item;
        object->info_index = NO_INDEX;
        log_object_set_tag(log, (uint32_t)flush->n_objects++);
    }
    return rc;
}

/* The object that holds the source's data. */
static struct flush_object *object_of(struct flush *flush,
                                      const struct source *source)
{
    uint32_t index = log_object_tag(source->log);

    assert(flush->objects != NULL && index < flush->n_objects);
    return &flush->objects[index];
}

/* Decide whether the taken data must be synced, and under which condition the
 * shard may apply it. Both follow from the same view of the file. */
static void choose_basis_locked(const struct flush *flush,
                                struct flush_item *item)
{
    struct file *file = item->file;
    struct map_extent first;

    item->basis = file->flushing.basis;
    if (extent_map_find(&file->flushing.map, 0, &first)) {
        item->must_sync = item->must_sync || flush->how != FLUSH_COMMIT ||
                          item->basis.is_late ||
                          file_replaces_locked(file, first.offset);
        item->basis.must_match = !item->must_sync;
    }
    file->ticket_version = file->attr_known ? file->attr.data_version : 0;
    if (!item->basis.is_late) {
        item->basis.data_version =
            file->attr_known ? file->attr.data_version : UINT64_MAX;
        item->basis.mtime_ns = file->attr.mtime_ns;
    }
}

/* The bytes of the only object that is being flushed, if they are to go inline;
 * else NULL. */
static const uint8_t *choose_inline_locked(struct file *file)
{
    const uint8_t *data;
    size_t length;

    if (file->flushing.n_objects != 1 ||
        !log_object_is_short(file->flushing.objects[0], &data, &length) ||
        length > INLINE_WRITE_MAX) {
        return NULL;
    }
    file->is_synced_here = true;
    return file_may_inline_locked(file) ? data : NULL;
}

/* The pool of an item's file, which changes if its slot moves. */
static uint32_t pool_of(const struct flush *flush, size_t index)
{
    return flush->store->config.meta->pool(flush->store->config.meta,
                                           flush->items[index].file->ino);
}

static bool is_in_pool(const struct flush *flush,
                       const struct flush_object *object)
{
    return object_id_pool(&log_object_source(object->log)->info.id) ==
           pool_of(flush, object->item);
}

/* Move the file's pending bytes to `flushing`. */
static void take(struct flush *flush, size_t index)
{
    struct flush_item *item = &flush->items[index];
    struct file *file = item->file;

    (void)pthread_mutex_lock(&file->lock);
    item->is_taken = item->rc == 0 && !pending_is_empty(&file->active);
    if (item->is_taken) {
        stripe_log_seal(&file->log);
        file->log.pool = pool_of(flush, index);
        file->flushing = file->active;
        memset(&file->active, 0, sizeof file->active);
        file->active_since = OP_POSITION_NONE;
        file->is_flushing = true;
        file->is_new = false;
        file_restart_age_locked(file);
        choose_basis_locked(flush, item);
        item->inline_data =
            flush->how == FLUSH_INLINE ? choose_inline_locked(file) : NULL;
    }
    (void)pthread_mutex_unlock(&file->lock);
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
           (removed_at <= flush->op_position ||
            __atomic_load_n(&flush->store->is_failing, __ATOMIC_RELAXED) ||
            file_store_lacks_nodes(flush->store));
}

/* Find the objects of what has been taken. */
static void list_objects(struct flush *flush, size_t index)
{
    struct flush_item *item = &flush->items[index];
    const struct pending *pending = &item->file->flushing;
    struct map_extent extent;
    uint64_t offset = 0;

    if (!item->is_taken || item->inline_data != NULL) {
        return;
    }
    item->is_dropped = may_drop(flush, item->file);
    /* Only the holder of flush_lock changes `flushing`. */
    for (size_t i = 0; i < pending->n_objects && item->rc == 0; i++) {
        item->rc = add_object(flush, pending->objects[i], index);
    }
    while (item->rc == 0 && !item->is_dropped &&
           extent_map_find(&pending->map, offset, &extent)) {
        object_of(flush, extent.source)->is_live = true;
        offset = map_extent_end(&extent);
    }
}

/* --------------------------------------------------------------- 2. storing */

static int pack_object(struct flush *flush, struct flush_object *object)
{
    const uint8_t *data;
    size_t length;
    uint64_t size;
    const struct log_env *env = log_object_env(object->log);
    int rc = 0;

    if (!log_object_is_short(object->log, &data, &length) ||
        length > PACK_OBJECT_MAX ||
        (flush->pack != NULL && log_object_env(flush->pack) != env)) {
        return 0;
    }
    if (flush->pack == NULL) {
        rc = log_object_new(env, pool_of(flush, object->item), NULL, NULL,
                            &flush->pack);
    }
    if (rc != 0) {
        return rc;
    }
    size = log_object_size(flush->pack) + length;
    if (size <= PACK_TOTAL_MAX && size <= env->object_size_max) {
        rc = log_object_append(flush->pack, data, length, &object->pack_offset);
        object->is_packed = rc == 0;
    }
    return rc;
}

/* Pack the short objects of several files into one. Objects that cannot be
 * packed, such as those of a file's previous policy, are stored separately. */
static void pack_objects(struct flush *flush)
{
    size_t n = flush->n_objects;
    int rc = 0;

    for (size_t i = 0; i < n && rc == 0; i++) {
        if (flush->objects[i].is_live) {
            rc = pack_object(flush, &flush->objects[i]);
        }
    }
    if (flush->pack == NULL) {
        return;
    }
    log_object_seal(flush->pack);
    if (log_object_size(flush->pack) > 0 && rc == 0) {
        flush->pack_index = (uint32_t)flush->n_objects;
        rc = add_object(flush, flush->pack, flush->n_items);
    }
    for (size_t i = 0; i < n && rc != 0; i++) {
        flush->objects[i].is_packed = false;
    }
}

static void push_objects(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];
        bool is_pack = object->item == flush->n_items;
        bool is_last = i + 1 == flush->n_objects;

        if (is_pack || (object->is_live && !object->is_packed)) {
            log_object_push(object->log, is_last);
        }
    }
}

static void fail_item(struct flush_item *item, int rc)
{
    if (item->rc == 0) {
        item->rc = rc;
    }
}

/* Fail all items that have data in the pack. */
static void fail_packed(struct flush *flush, int rc)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        if (flush->objects[i].is_packed) {
            fail_item(&flush->items[flush->objects[i].item], rc);
        }
    }
}

/* Wait for all stripes, also those of unused objects, because their I/O refers
 * to the file. */
static void wait_objects(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];
        int rc = log_object_wait(object->log);

        if (rc != 0 && object->item == flush->n_items) {
            fail_packed(flush, rc);
        } else if (rc != 0 && object->is_live) {
            fail_item(&flush->items[object->item], rc);
        }
    }
}

/* Commit a durable copy in place of the object. */
static int replace_object(const struct flush *flush,
                          struct flush_object *object)
{
    int rc =
        log_copy_new(object->log, pool_of(flush, object->item), &object->copy);

    if (rc == 0) {
        object->log = object->copy;
    }
    return rc;
}

/* Only the shard in an object's id can record it. Objects that were begun
 * before their file moved to another shard are therefore copied. */
static void move_objects(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];

        if (object->is_live && !object->is_packed &&
            flush->items[object->item].rc == 0 && !is_in_pool(flush, object)) {
            flush->items[object->item].rc = replace_object(flush, object);
        }
    }
}

/* Sync the object, or send it again if nodes have lost blocks of it. Nodes that
 * were unreachable may never return, so a later flush sends it again too. */
static int make_durable(const struct flush *flush, struct flush_object *object)
{
    struct log_object *log = object->log;
    int rc = log_object_has_sync_failed(log) ? -EIO : log_object_sync(log);

    return rc == -EIO && object->copy == NULL ? replace_object(flush, object)
                                              : rc;
}

/* Sync the objects of the items that need it; an item whose sync fails is not
 * committed. */
static void sync_objects(struct flush *flush)
{
    int transient_rc = 0; /* the other syncs would time out too */

    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];
        struct flush_item *item =
            object->is_live ? &flush->items[object->item] : NULL;
        int rc = transient_rc;

        if (item == NULL || !item->must_sync || item->rc != 0) {
            continue;
        }
        if (rc == 0) {
            rc = object->is_packed ? log_object_sync(flush->pack)
                                   : make_durable(flush, object);
        }
        transient_rc = file_error_is_transient(rc) ? rc : 0;
        if (rc != 0 && object->is_packed) {
            fail_packed(flush, rc); /* the files still have their bytes */
        }
        if (rc == -ESTALE) {
            item->loss = "nodes lost the blocks before they were synced";
        }
        item->rc = rc;
    }
}

/* ------------------------------------------------------------ 3. committing */

static int emit(struct flush *flush,
                const struct extent *extent,
                struct source *source)
{
    int rc = ARRAY_GROW(&flush->extents, flush->n_extents);

    if (rc == 0) {
        rc = ARRAY_GROW(&flush->sources, flush->n_extents);
    }
    if (rc == 0) {
        flush->extents[flush->n_extents] = *extent;
        flush->sources[flush->n_extents++] = source;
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
    return emit(flush, &extent, log_object_source(object->log));
}

/* Commit an extent of the map inline. `data` is the content of its object. */
static int emit_inline(struct flush *flush,
                       const struct map_extent *mapped,
                       const uint8_t *data)
{
    int rc = 0;

    for (uint64_t at = 0; rc == 0 && at < mapped->length;
         at += FILE_INLINE_MAX) {
        uint64_t left = mapped->length - at;
        struct extent extent = {
            .offset = mapped->offset + at,
            .length = MIN(left, FILE_INLINE_MAX),
            .data = data + mapped->source_offset + at,
        };

        rc = emit(flush, &extent, NULL);
    }
    return rc;
}

/* Commit the small buffer's data in from..to-1. */
static int emit_small(struct flush *flush,
                      const struct pending *pending,
                      uint64_t from,
                      uint64_t to)
{
    size_t start;
    size_t end;
    int rc = 0;

    while (rc == 0 && from < to &&
           pending_find_small(pending, from, &start, &end) && start < to) {
        uint64_t first = MAX(start, from);
        struct extent extent = { .offset = first,
                                 .length = (end < to ? end : to) - first,
                                 .data = pending->small->data + first };

        rc = emit(flush, &extent, NULL);
        from = end;
    }
    return rc;
}

/* List the file's extents: those of the map, and between them those of the
 * small buffer. */
static int emit_pending(struct flush *flush, const struct flush_item *item)
{
    const struct pending *pending = &item->file->flushing;
    uint64_t small_done = 0;
    struct map_extent extent;
    uint64_t offset = 0;
    int rc = 0;

    while (rc == 0 && extent_map_find(&pending->map, offset, &extent)) {
        uint64_t small_end = MIN(extent.offset, pending->small_size);

        offset = map_extent_end(&extent);
        if (small_done < small_end) {
            rc = emit_small(flush, pending, small_done, small_end);
        }
        small_done = offset;
        if (rc == 0) {
            rc = item->inline_data != NULL
                     ? emit_inline(flush, &extent, item->inline_data)
                     : emit_mapped(flush, &extent);
        }
    }
    if (rc == 0 && small_done < pending->small_size) {
        rc = emit_small(flush, pending, small_done, pending->small_size);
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

        if (&flush->items[object->item] == item &&
            log_object_was_sent(object->log) && is_in_pool(flush, object)) {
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
    fail_item(item, emit_pending(flush, item));
    if (item->rc != 0) {
        flush->n_extents = item->first_extent;
        return false;
    }
    item->n_extents = flush->n_extents - item->first_extent;
    (void)pthread_mutex_lock(&item->file->lock);
    grows = !item->file->attr_known || pending->end > item->file->attr.size;
    (void)pthread_mutex_unlock(&item->file->lock);
    return item->n_extents > 0 || grows || pending->set.valid != 0 ||
           pending_has_cuts(pending);
}

/* Record that an object of the file is committed but not yet durable. If memory
 * runs out, sync it now. */
static void note_unsynced(struct flush *flush,
                          struct file *file,
                          struct log_object *log)
{
    int rc = unsynced_add(flush->store->unsynced, file->ino, log);

    if (rc != 0) {
        rc = log_object_sync(log);
    }
    if (rc != 0) {
        (void)pthread_mutex_lock(&file->lock);
        file->lost_error = rc;
        (void)pthread_mutex_unlock(&file->lock);
    }
}

/* Mark the commit's objects as committed, and record those that are not yet
 * durable. This includes a commit in doubt, which the shard may have
 * applied. */
static void objects_committed(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        struct flush_object *object = &flush->objects[i];
        size_t item = object->item;

        if (item == flush->n_items || flush->items[item].rc != 0 ||
            flush->items[item].is_dropped) {
            continue;
        }
        if (object->is_packed) {
            object = &flush->objects[flush->pack_index];
        }
        if (object->info_index != NO_INDEX) {
            log_object_set_committed(object->log);
            if (!log_object_is_synced(object->log)) {
                note_unsynced(flush, flush->items[item].file, object->log);
            }
        }
    }
}

static int call_commit(struct flush *flush,
                       struct flush_item **committing,
                       size_t n)
{
    struct file_meta *meta = flush->store->config.meta;
    struct file_write *writes = calloc(n, sizeof *writes);
    struct file_attr *attrs = calloc(n, sizeof *attrs);
    int rc = writes != NULL && attrs != NULL ? 0 : -ENOMEM;

    for (size_t i = 0; i < n && rc == 0; i++) {
        const struct pending *pending = &committing[i]->file->flushing;

        writes[i].ino = committing[i]->file->ino;
        writes[i].extents = flush->extents + committing[i]->first_extent;
        writes[i].n_extents = committing[i]->n_extents;
        writes[i].end = committing[i]->is_dropped ? 0 : pending->end;
        writes[i].sets_size = pending->sets_size && !committing[i]->is_dropped;
        writes[i].holes = committing[i]->is_dropped ? NULL : &pending->holes;
        writes[i].mtime_ns = pending->mtime_ns;
        writes[i].set = pending->set;
        writes[i].basis = committing[i]->basis;
        writes[i].is_encrypted =
            policy_is_encrypted(file_policy(committing[i]->file));
    }
    if (rc == 0) {
        rc = meta->commit(
            meta,
            &(struct file_commit){ .objects = flush->infos,
                                   .n_objects = flush->n_infos,
                                   .writes = writes,
                                   .n_writes = n,
                                   .op_position = flush->op_position,
                                   .is_deferred = flush->how == FLUSH_DEFER,
                                   .session = flush->session,
                                   .ret_ticket = &flush->ticket },
            attrs);
    }
    if (rc == 0 || flush->ticket != NULL) {
        objects_committed(flush);
    }
    for (size_t i = 0; i < n && rc == 0; i++) {
        file_committed(committing[i]->file, &writes[i],
                       flush->sources + committing[i]->first_extent, &attrs[i]);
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

static void fail_commit(struct flush *flush, struct flush_item *item, int rc)
{
    struct file_meta *meta = flush->store->config.meta;
    bool is_restart = rc == -ESTALE
                          ? flush->n_items == 1 && item->basis.must_match
                          : meta->session(meta) != flush->session;

    if (rc == -EBADSLT ||
        (rc == -EINVAL && has_object_of_lost_session(flush))) {
        rc = -EBUSY;
    }
    is_restart = is_restart || (rc == -EAGAIN && flush->how == FLUSH_DEFER);
    item->rc = is_restart ? -ERESTART : rc;
    if (flush->ticket != NULL) {
        item->file->ticket = commit_ticket_ref(flush->ticket);
    }
}

static void commit(struct flush *flush)
{
    struct flush_item **committing =
        calloc(flush->n_items + 1, sizeof(struct flush_item *));
    size_t n = 0;

    flush->infos = calloc(flush->n_objects + 1, sizeof flush->infos[0]);
    for (size_t i = 0; i < flush->n_items; i++) {
        struct flush_item *item = &flush->items[i];

        if (!item->is_taken) {
            continue;
        }
        if (committing == NULL || flush->infos == NULL) {
            fail_item(item, -ENOMEM);
        }
        if (item->rc == 0 && build_item(flush, item)) {
            committing[n++] = item;
        }
    }
    if (n > 0) {
        int rc = call_commit(flush, committing, n);

        for (size_t i = 0; i < n && rc != 0; i++) {
            fail_commit(flush, committing[i], rc);
        }
    }
    free(committing);
}

/* ------------------------------------------------------------ 4. finishing */

/* The taken data has not been committed, and is not in doubt. */
static void finish_failed_locked(const struct flush *flush,
                                 struct flush_item *item)
{
    struct file *file = item->file;
    uint64_t size = pending_bytes(&file->flushing);

    if (file->flushing.is_fenced) {
        file_discarded_locked(file, size, "lock expired");
        file->lost_error = -EIO;
    } else if (!flush_error_is_permanent(item->rc) || flush->n_items > 1) {
        file_redirty_locked(file);
    } else if (item->rc == -ESTALE) {
        file_discarded_locked(file, size,
                              item->loss != NULL
                                  ? item->loss
                                  : "the shard rejected the commit as stale");
    }
}

static void finish_item(struct flush *flush, struct flush_item *item)
{
    struct file *file = item->file;

    (void)pthread_mutex_lock(&file->lock);
    file->has_failed = item->rc != 0;
    if (file->ticket != NULL) {
        (void)pthread_mutex_unlock(&file->lock);
        return;
    }
    if (item->rc != 0) {
        finish_failed_locked(flush, item);
    } else if (item->is_taken) {
        /* What could not be stored before is stored now. */
        __atomic_store_n(&file->put_error, 0, __ATOMIC_RELAXED);
    }
    file_end_flush_locked(file);
    if (pending_is_empty(&file->active)) {
        item->is_clean = file_take_dirty_locked(file);
    } else {
        file_renew_since_locked(file);
    }
    (void)pthread_mutex_unlock(&file->lock);
}

static void clean_up(struct flush *flush)
{
    for (size_t i = 0; i < flush->n_objects; i++) {
        log_object_unref(flush->objects[i].copy);
    }
    commit_ticket_unref(flush->ticket);
    log_object_unref(flush->pack);
    free(flush->objects);
    free(flush->extents);
    free(flush->sources);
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
    return rc == -ENOENT || rc == -ESTALE;
}

void flush_batch_run(struct file_store *store,
                     struct flush_item *items,
                     size_t n,
                     enum flush_how how)
{
    struct file_meta *meta = store->config.meta;
    struct flush batch = {
        .store = store, .how = how, .items = items, .n_items = n
    };
    struct flush *flush = &batch;
    bool is_any_taken = false;
    uint64_t now;

    resolve(items, n);
    now = meta->now(meta);
    /* Before the data is taken: if the session is lost from here on, the data
     * is not sent under the next one without being checked again. */
    flush->session = meta->session(meta);
    for (size_t i = 0; i < flush->n_items; i++) {
        take(flush, i);
        is_any_taken = is_any_taken || items[i].is_taken;
    }
    if (is_any_taken) {
        flush->op_position = how == FLUSH_DEFER
                                 ? file_since(items[0].file)
                                 : file_order_position(items, n, now);
    }
    for (size_t i = 0; i < flush->n_items; i++) {
        list_objects(flush, i);
    }
    if (flush->n_items > 1) {
        pack_objects(flush);
    }
    push_objects(flush);
    wait_objects(flush);
    move_objects(flush);
    sync_objects(flush);
    commit(flush);
    for (size_t i = 0; i < flush->n_items; i++) {
        finish_item(flush, &flush->items[i]);
    }
    clean_up(flush);
}
