/* Small synced writes, as made by databases.
 *
 * Storing a few pages in their own object takes three round trips: put, sync
 * and commit. file_fsync() commits them inline instead, which takes one. Inline
 * data is costly for the shard and for the mounts, which keep layouts in
 * memory. So it is compacted into one object by the fsync that
 * reaches COMPACT_SIZE, and by a writer's close.
 *
 * The object is durable before it is committed, and the shard accepts it only
 * if the file still has the version that was copied. After any crash or
 * concurrent change, the data is therefore either still inline or in the
 * object. The next mount that syncs the file compacts what is left in the parts
 * that it has used. While compaction fails, no more data is stored inline.
 *
 * The shard cannot verify the copy, so it raises the file's content version as
 * for a write. Only a mount that has written to the file compacts it. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"

#include "client/file/default_policy.h"
#include "client/file/file_impl.h"

/* Inline bytes at which an open file is compacted, and the limits of one
 * compaction. */
#define COMPACT_SIZE  ((uint64_t)1 << 20)
#define FOLD_SIZE_MAX (2 * COMPACT_SIZE)

/* Bounds a commit. */
#define COMPACT_EXTENTS_MAX 8192u

/* After a failure, which leaves orphaned blocks. */
#define RETRY_MS 10000

/* A compaction in progress. */
struct compaction {
    struct log_object *object; /* counted, or NULL */
    uint64_t version;          /* of the file, that it is a copy of */
    uint64_t op_position;      /* see struct file_commit */
    size_t n_extents;          /* in use */
    struct extent extents[COMPACT_EXTENTS_MAX]; /* where the copy belongs */
    struct source
        *sources[COMPACT_EXTENTS_MAX]; /* borrowed: each the object's */
};

bool file_may_inline_locked(const struct file *file)
{
    return file->attr_known && file->attr.size > 0 &&
           file->inline_size < COMPACT_SIZE;
}

/* Append an inline extent to the object. */
static int copy_extent(struct compaction *compaction,
                       const struct map_extent *from)
{
    struct extent *next = &compaction->extents[compaction->n_extents];
    struct extent *last = compaction->n_extents > 0 ? next - 1 : NULL;
    uint64_t object_offset;
    int rc = log_object_append(compaction->object,
                               from->source->data + from->source_offset,
                               from->length, &object_offset);

    if (rc != 0) {
        return rc;
    }
    if (last != NULL && last->offset + last->length == from->offset) {
        last->length += from->length;
    } else {
        *next = (struct extent){ .offset = from->offset,
                                 .length = from->length,
                                 .object_offset = object_offset };
        compaction->sources[compaction->n_extents++] =
            log_object_source(compaction->object);
    }
    return 0;
}

static bool has_room(const struct compaction *compaction)
{
    return compaction->n_extents < COMPACT_EXTENTS_MAX &&
           log_object_size(compaction->object) < FOLD_SIZE_MAX;
}

/* Copy what the layout has inline to a new object. */
static int copy_locked(struct file *file, struct compaction *compaction)
{
    const struct log_env *env = file_store_env(
        file->store, default_policy_resolve(file->store, file->policy));
    struct map_extent extent = { .length = 0 };
    struct byte_range range;
    int rc = env != NULL ? log_object_new(env, file->log.pool, NULL, NULL,
                                          &compaction->object)
                         : -ENOMEM;

    compaction->version = file->layout_version;
    while (rc == 0 && has_room(compaction) &&
           range_set_find(&file->inlined, map_extent_end(&extent), &range) &&
           extent_map_find(&file->layout.extents,
                           MAX(range.start, map_extent_end(&extent)),
                           &extent)) {
        if (extent.source->data != NULL) {
            rc = copy_extent(compaction, &extent);
        }
    }
    return rc;
}

/* Errors: -ESTALE the file has changed */
static int commit(struct file *file, struct compaction *compaction)
{
    struct file_meta *meta = file->store->config.meta;
    struct object_info info;
    const struct file_write write = {
        .ino = file->ino,
        .extents = compaction->extents,
        .n_extents = compaction->n_extents,
        .basis = { .must_match = true, .data_version = compaction->version },
    };
    const struct file_commit what = {
        .objects = &info,
        .n_objects = 1,
        .writes = &write,
        .n_writes = 1,
        .op_position = compaction->op_position,
    };
    struct file_attr attr;
    int rc;

    (void)log_object_info(compaction->object, &info);
    rc = meta->commit(meta, &what, &attr);
    if (rc == 0) {
        log_object_set_committed(compaction->object);
        file_committed(file, &write, compaction->sources, &attr);
    }
    return rc;
}

/* Compact the file if it has more inline data than a small file; flush_lock is
 * held. Errors: -EAGAIN the layout is not known any more; as commit() */
static int compact_held(struct file *file, struct compaction *compaction)
{
    int rc = -EAGAIN;

    (void)pthread_mutex_lock(&file->lock);
    if (file->layout_valid && file->layout_is_current) {
        file_count_inline_locked(file, (struct byte_range){ 0 });
        rc = file->inline_size > FILE_INLINE_MAX ? copy_locked(file, compaction)
                                                 : 0;
    }
    (void)pthread_mutex_unlock(&file->lock);
    if (rc != 0 || compaction->n_extents == 0) {
        return rc;
    }
    rc = log_object_store(compaction->object, LOG_WAIT_BRIEF);
    return rc != 0 ? rc : commit(file, compaction);
}

/* Load the layout of the file's start and of its inline data.
 * Errors: -EAGAIN another mount is changing the file; as get_layout() */
static int load_inline_locked(struct file *file)
{
    struct byte_range range = { 0 };
    int rc = file_load_layout_locked(file, 0, 1);
    uint64_t base = file->layout_base;

    while (rc == 0 && range_set_find(&file->inlined, range.end, &range)) {
        rc =
            file_load_layout_locked(file, range.start, range.end - range.start);
        rc = rc == 0 && file->layout_base != base ? -EAGAIN : rc;
    }
    return rc;
}

/* Send local changes to the shard and load a current layout. Either may flush
 * the file, so no lock is held. */
static int prepare(struct file *file, struct compaction *compaction)
{
    struct file_meta *meta = file->store->config.meta;
    int rc;

    compaction->op_position = meta->now(meta);
    rc = meta->flush_deferred(meta);
    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&file->lock);
    if (!file->layout_is_current) {
        file_drop_layout_locked(file);
    }
    rc = load_inline_locked(file);
    (void)pthread_mutex_unlock(&file->lock);
    return rc;
}

static int run(struct file *file)
{
    struct compaction *compaction = calloc(1, sizeof *compaction);
    int rc;

    if (compaction == NULL) {
        return -ENOMEM;
    }
    rc = prepare(file, compaction);
    if (rc == 0) {
        (void)pthread_mutex_lock(&file->flush_lock);
        rc = compact_held(file, compaction);
        (void)pthread_mutex_unlock(&file->flush_lock);
    }
    log_object_retire(compaction->object);
    log_object_unref(compaction->object);
    free(compaction);
    return rc;
}

static bool is_due(struct file *file, bool is_closed)
{
    bool due;

    (void)pthread_mutex_lock(&file->lock);
    due = file->is_synced_here && clock_mono_ms() >= file->compact_after_ms &&
          (is_closed
               ? file->inline_size > FILE_INLINE_MAX || !file->layout_is_current
               : file->inline_size >= COMPACT_SIZE);
    (void)pthread_mutex_unlock(&file->lock);
    return due && !file_store_lacks_nodes(file->store);
}

void file_compact(struct file *file, bool is_closed)
{
    int rc;

    if (!is_due(file, is_closed)) {
        return;
    }
    rc = run(file);
    (void)pthread_mutex_lock(&file->lock);
    if (rc != 0) {
        log_debug("cannot move inline data into an object ino=%#" PRIx64
                  " error=\"%s\"",
                  file->ino, err_text(rc));
        file->layout_is_current = false;
        file->compact_after_ms = clock_mono_ms() + RETRY_MS;
    } else if (file->layout_valid) {
        file_count_inline_locked(file, (struct byte_range){ 0 });
    }
    (void)pthread_mutex_unlock(&file->lock);
}
