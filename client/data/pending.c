#include "client/data/pending.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/clock.h"

constexpr unsigned SMALL_MIN = 1024;

bool pending_is_empty(const struct pending *pending)
{
    return pending->map.count == 0 && pending->small == nullptr &&
           pending->n_objects == 0 && pending->end == 0 &&
           pending->set.valid == 0 && !pending_has_cuts(pending) &&
           pending->preallocated.count == 0;
}

void pending_clear(struct pending *pending)
{
    pending_discard(pending);
    for (size_t i = 0; i < pending->n_objects; i++) {
        log_object_unref(pending->objects[i]);
    }
    free(pending->objects);
    memset(pending, 0, sizeof *pending);
}

void pending_discard(struct pending *pending)
{
    extent_map_clear(&pending->holes);
    extent_map_clear(&pending->preallocated);
    extent_map_clear(&pending->map);
    source_unref(pending->small);
    *pending = (struct pending){ .objects = pending->objects,
                                 .n_objects = pending->n_objects,
                                 .n_losses = UINT64_MAX };
}

uint64_t pending_logged_bytes(const struct pending *pending)
{
    uint64_t bytes = pending->inherited_size;

    for (size_t i = 0; i < pending->n_objects; i++) {
        bytes += log_object_size(pending->objects[i]);
    }
    return bytes;
}

bool pending_pin(const struct pending *pending)
{
    bool is_whole = true;

    for (size_t i = 0; is_whole && i < pending->n_objects; i++) {
        is_whole = log_object_pin(pending->objects[i]);
    }
    return is_whole;
}

void pending_retire(const struct pending *pending)
{
    for (size_t i = 0; i < pending->n_objects; i++) {
        log_object_retire(pending->objects[i]);
    }
}

bool pending_changes_below(const struct pending *pending, uint64_t size)
{
    struct map_extent first;

    return (extent_map_find(&pending->holes, 0, &first) &&
            first.offset < size) ||
           (extent_map_find(&pending->map, 0, &first) && first.offset < size);
}

struct extent pending_inline_piece(const struct map_extent *mapped, uint64_t at)
{
    struct extent piece = { .offset = mapped->offset + at };
    size_t length = MIN(mapped->length - at, FILE_INLINE_MAX);
    struct buf *buf;

    if (mapped->source->log == nullptr) {
        piece.data = mapped->source->buf->data + mapped->source_offset + at;
    } else {
        log_object_locate(mapped->source->log, mapped->source_offset + at,
                          length, &buf, &piece.data, &length);
        assert(buf != nullptr); /* W1 */
        buf_unref(buf);
    }
    piece.length = length;
    return piece;
}

bool pending_was_sent(const struct pending *pending)
{
    for (size_t i = 0; i < pending->n_objects; i++) {
        if (log_object_was_sent(pending->objects[i])) {
            return true;
        }
    }
    return false;
}

/* ------------------------------------------------------------ small buffer */

static size_t small_capacity(const struct pending *pending)
{
    return pending->small != nullptr ? pending->small->buf->size : 0;
}

int pending_reserve_small(struct pending *pending,
                          struct write_memory *memory,
                          size_t size,
                          bool force)
{
    size_t room = SMALL_MIN;
    struct buf *buf;
    int rc;

    if (small_capacity(pending) >= size) {
        return 0;
    }
    while (room < size) {
        room *= 2;
    }
    rc = write_memory_take_small(memory, room, force, &buf);
    if (rc == 0 && pending->small == nullptr) {
        pending->small = source_new_buffer(buf);
        rc = pending->small != nullptr ? 0 : -ENOMEM;
    } else if (rc == 0) {
        memcpy(buf->data, pending->small->buf->data, pending->small_size);
        buf_unref(pending->small->buf);
        pending->small->buf = buf;
    }
    return rc;
}

int pending_write_small(struct pending *pending,
                        size_t offset,
                        const uint8_t *data,
                        size_t length)
{
    const struct map_extent extent = { offset, length, offset, pending->small };
    int rc = extent_map_put(&pending->map, &extent);

    assert(pending->small != nullptr &&
           offset + length <= pending->small->buf->size);
    if (rc == 0) {
        memcpy(pending->small->buf->data + offset, data, length);
        pending->small_size = MAX(pending->small_size, offset + length);
    }
    return rc;
}

void pending_drop_small(struct pending *pending)
{
    source_unref(pending->small);
    pending->small = nullptr;
    pending->small_size = 0;
}

/* The map has taken over the extents of `older`. Gather the bytes of both small
 * buffers in the larger one, so that failed flushes do not pile up buffers. */
static int merge_small(struct pending *pending, struct pending *older)
{
    if (small_capacity(older) > small_capacity(pending)) {
        struct source *larger = older->small;

        older->small = pending->small;
        pending->small = larger;
    }
    pending->small_size = MAX(pending->small_size, older->small_size);
    EXTENT_MAP_FOR_EACH (extent, &pending->map) {
        if (older->small != nullptr && extent.source == older->small &&
            pending_write_small(pending, extent.offset,
                                extent.source->buf->data + extent.offset,
                                extent.length) != 0) {
            return -ENOMEM;
        }
    }
    return 0;
}

/* -------------------------------------------------------------------- both */

int pending_add_object(struct pending *pending, struct log_object *object)
{
    size_t n = pending->n_objects;

    if (n > 0 && pending->objects[n - 1] == object) {
        return 0;
    }
    if (ARRAY_GROW(&pending->objects, n) != 0) {
        return -ENOMEM;
    }
    pending->objects[pending->n_objects++] = log_object_ref(object);
    return 0;
}

int pending_drop_range(struct pending *pending, uint64_t from, uint64_t to)
{
    int rc = extent_map_cut(&pending->preallocated, from, to - from);

    if (rc == 0) {
        rc = extent_map_cut(&pending->map, from, to - from);
    }
    if (rc != 0) {
        return rc;
    }
    if (to >= pending->small_size) {
        pending->small_size = MIN(pending->small_size, from);
    }
    if (pending->small_size == 0) {
        pending_drop_small(pending);
    }
    if (to == UINT64_MAX && pending->end > from) {
        pending->end = from;
    }
    return 0;
}

bool pending_has_cuts(const struct pending *pending)
{
    return pending->sets_size || pending->holes.count > 0;
}

uint64_t pending_preallocated_end(const struct pending *pending)
{
    uint64_t end = 0;

    EXTENT_MAP_FOR_EACH (range, &pending->preallocated) {
        end = map_extent_end(&range);
    }
    return end;
}

uint64_t pending_file_size(const struct pending *pending, uint64_t older_size)
{
    return pending->sets_size ? pending->end : MAX(older_size, pending->end);
}

uint64_t pending_hidden_bytes(const struct pending *pending, uint64_t size)
{
    struct map_extent hole = { .offset = size };
    uint64_t bytes = pending->holes.bytes;

    while (extent_map_find(&pending->holes, map_extent_end(&hole), &hole)) {
        bytes -= map_extent_end(&hole) - MAX(hole.offset, size);
    }
    return bytes;
}

/* Apply the cuts of `pending` to `older`, and take over the cuts and
 * preallocations of `older`. */
static int merge_cuts(struct pending *pending, struct pending *older)
{
    struct map_extent hole = { .length = 0 };
    int rc = 0;

    while (rc == 0 &&
           extent_map_find(&pending->holes, map_extent_end(&hole), &hole)) {
        rc = pending_drop_range(older, hole.offset, map_extent_end(&hole));
    }
    pending->end = pending_file_size(pending, older->end);
    pending->sets_size = pending->sets_size || older->sets_size;
    if (rc == 0) {
        rc = extent_map_overlay(&pending->preallocated, &older->preallocated);
    }
    return rc != 0 ? rc : extent_map_overlay(&pending->holes, &older->holes);
}

/* Copy the attributes that `valid` selects. */
static void take_set(struct file_set *set,
                     const struct file_set *from,
                     uint32_t valid)
{
    set->valid |= valid;
    set->mode = (valid & SET_ATTR_MODE) != 0 ? from->mode : set->mode;
    set->uid = (valid & SET_ATTR_UID) != 0 ? from->uid : set->uid;
    set->gid = (valid & SET_ATTR_GID) != 0 ? from->gid : set->gid;
    set->atime_ns =
        (valid & SET_ATTR_ATIME) != 0 ? from->atime_ns : set->atime_ns;
    set->birth_ns = set->birth_ns != 0 ? set->birth_ns : from->birth_ns;
}

static void raise_ctime(struct pending *pending,
                        int64_t now_ns,
                        int64_t known_ns)
{
    int64_t last_ns = MAX(pending->set.ctime_ns, known_ns);

    pending->set.ctime_ns =
        now_ns > known_ns ? now_ns : last_ns + (last_ns < INT64_MAX);
}

void pending_touch(struct pending *pending, int64_t known_ns)
{
    pending->mtime_ns = clock_real_ns();
    raise_ctime(pending, pending->mtime_ns,
                MAX(pending->set.ctime_ns, known_ns));
}

void pending_set(struct pending *pending,
                 const struct file_set *set,
                 int64_t known_ns)
{
    take_set(&pending->set, set, set->valid);
    raise_ctime(pending, set->ctime_ns, known_ns);
    if ((set->valid & SET_ATTR_MTIME) != 0) {
        pending->mtime_ns = set->mtime_ns;
    }
}

void file_set_add_older(struct file_set *set, const struct file_set *older)
{
    take_set(set, older, older->valid & ~set->valid);
    if (set->ctime_ns == 0) {
        set->ctime_ns = older->ctime_ns;
    }
}

int pending_merge_older(struct pending *pending, struct pending *older)
{
    int rc = merge_cuts(pending, older);

    if (rc == 0) {
        rc = extent_map_overlay(&older->map, &pending->map);
    }
    if (rc == 0) {
        pending->map = older->map;
        memset(&older->map, 0, sizeof older->map);
    }
    for (size_t i = 0; i < older->n_objects && rc == 0; i++) {
        rc = pending_add_object(pending, older->objects[i]);
    }
    if (rc == 0) {
        rc = merge_small(pending, older);
    }
    if (pending->mtime_ns == 0) {
        pending->mtime_ns = older->mtime_ns;
    }
    file_set_add_older(&pending->set, &older->set);
    if (older->basis.is_late) {
        pending->basis = older->basis;
    }
    pending->is_exclusive = pending->is_exclusive || older->is_exclusive;
    pending->is_pinned = pending->is_pinned || older->is_pinned;
    pending->promised += older->promised;
    pending->inherited_size += older->inherited_size;
    pending->n_losses = older->n_losses;
    pending_clear(older);
    return rc;
}
