/* Moves the bytes that a crashed process has left into objects.
 *
 * That process may have had far more pending data than write memory, because
 * durable stripes leave the memory. Its successor therefore reads the bytes in
 * the ledger, and copies them only here, when a flush is about to store them.
 * It frees stripes as a writer does. If the nodes fail, the rest stays in the
 * ledger for the next flush.
 *
 * A process also returns to the ledger for its own bytes. Nothing keeps the
 * blocks of an uncommitted object for longer than `orphan_after`, so they are
 * gone after a long pause, although its stripes have left the memory. */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "common/object/partial_sync.h"

#include "client/data/log_env.h"
#include "client/file/file_impl.h"
#include "client/file/flush_impl.h"
#include "client/ledger/ledger.h"

constexpr uint64_t STEP_SIZE = (uint64_t)1 << 20;

struct copying {
    struct flush *flush;       /* borrowed */
    struct flush_item *item;   /* borrowed */
    struct log_object *object; /* counted, or NULL: it receives the bytes */
};

/* Free the memory of the stripes that have been filled. Those that have lost a
 * node stay, because only the flush's own sync waits for it or replaces it. */
static int shed(const struct copying *copying)
{
    const struct pending *pending = &copying->item->file->flushing;
    struct objio *objio = copying->flush->store->config.objio;
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < pending->n_objects; i++) {
        log_object_push(pending->objects[i], false);
        rc = log_object_wait(pending->objects[i], copying->flush->wait);
        if (rc == 0 && log_object_shed(pending->objects[i],
                                       objio_mark(objio)) == -ETIMEDOUT) {
            rc = -ETIMEDOUT;
        }
    }
    return rc;
}

static void end_object(struct copying *copying)
{
    if (copying->object != nullptr) {
        log_object_seal(copying->object);
        log_object_unref(copying->object);
        copying->object = nullptr;
    }
}

static int begin_object(struct copying *copying)
{
    struct file_store *store = copying->flush->store;
    struct file *file = copying->item->file;
    const struct log_env *env =
        file_store_env(store, file_store_resolve(store, file_policy(file)));

    return env != nullptr ? log_object_new(log_env_fit(env), file_pool(file),
                                           nullptr, &copying->object)
                          : -ENOMEM;
}

/* Copy the start of the extent, and shorten `extent` to that. */
static int copy_step(struct copying *copying, struct map_extent *extent)
{
    struct file *file = copying->item->file;
    const uint8_t *data = extent->source->buf->data + extent->source_offset;
    int rc = copying->object != nullptr ? 0 : begin_object(copying);
    uint64_t room;

    if (rc != 0) {
        return rc;
    }
    room = copying->object->env->object_size_max -
           log_object_size(copying->object);
    extent->length = MIN(extent->length, MIN(room, STEP_SIZE));
    extent->source = &copying->object->source;
    LOCK_GUARD(&file->lock);
    if (file_view_preallocated_end(&file->view) > extent->offset) {
        log_object_use_set_aside(copying->object);
    }
    if (file_is_pinned_locked(file)) {
        (void)log_object_pin(copying->object);
    }
    rc = pending_add_object(&file->flushing, copying->object);
    rc = rc != 0 ? rc
                 : log_object_append(copying->object, data, extent->length,
                                     &extent->source_offset);
    rc = rc != 0 ? rc : extent_map_put(&file->flushing.map, extent);
    if (rc == 0) {
        assert(file->flushing.inherited_size >= extent->length);
        file->flushing.inherited_size -= extent->length;
    }
    if (extent->length == room || copying->object->is_too_wide) {
        end_object(copying);
    }
    return rc;
}

int flush_copy_inherited(struct flush *flush, struct flush_item *item)
{
    struct pending *pending = &item->file->flushing;
    struct copying copying = { flush, item, nullptr };
    int rc = 0;

    EXTENT_MAP_FOR_EACH (extent, &pending->map) {
        if (extent.source->log != nullptr || extent.source == pending->small) {
            continue;
        }
        if (!item->is_pinned && write_memory_is_scarce(flush->store->memory)) {
            rc = shed(&copying);
        }
        rc = rc != 0 ? rc : copy_step(&copying, &extent);
        if (rc != 0) {
            break;
        }
    }
    end_object(&copying);
    if (rc == 0) {
        LOCK_GUARD(&item->file->lock);
        pending->inherited_size = 0;
    }
    return rc;
}

/* ---------------------------------------------------- back to the ledger */

/* Put the bytes of a piece, if it has any, into `map`. Errors: -ENOMEM */
static int map_piece(struct file *file, uint64_t index, struct extent_map *map)
{
    struct map_extent extent = { 0 };
    int rc = -ENOMEM;

    extent.source = source_new_buffer(ledger_lend_piece(
        file_ledger(file), LEDGER_KEY(LEDGER_PIECES, file->ino, index),
        &extent.offset));
    if (extent.source != nullptr) {
        extent.length = extent.source->buf->size;
        rc = extent.length > 0 ? extent_map_put(map, &extent) : 0;
    }
    source_unref(extent.source);
    return rc;
}

/* Replace the pending extent by the latest pieces that have written its range.
 * Errors: -ENODATA there are none for a part of it; -ENOMEM */
static int restore_extent_locked(struct pending *pending,
                                 const struct map_extent *extent,
                                 const struct extent_map *pieces)
{
    int rc = 0;

    for (uint64_t at = extent->offset;
         rc == 0 && at < map_extent_end(extent);) {
        uint64_t end = map_extent_end(extent);
        struct map_extent piece;

        if (!extent_map_get(pieces, at, &end, &piece)) {
            return -ENODATA;
        }
        piece = map_extent_part(&piece, at, end);
        rc = extent_map_put(&pending->map, &piece);
        pending->inherited_size += rc == 0 ? piece.length : 0;
        at = end;
    }
    return rc;
}

int flush_restore_from_ledger(struct flush_item *item)
{
    struct file *file = item->file;
    struct extent_map pieces = { 0 };
    int rc = file_ledger(file) != nullptr ? 0 : -ENODATA;

    LOCK_GUARD(&file->lock);
    assert(file->state == FILE_FLUSHING);
    for (uint64_t i = file->recorded.first; rc == 0 && i < file->recorded.split;
         i++) {
        rc = map_piece(file, i, &pieces);
    }
    EXTENT_MAP_FOR_EACH (extent, &file->flushing.map) {
        if (rc == 0 && extent.source->log != nullptr) {
            rc = restore_extent_locked(&file->flushing, &extent, &pieces);
        }
    }
    extent_map_clear(&pieces);
    return rc;
}
