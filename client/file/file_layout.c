/* The committed extents of a file: applying this mount's commits to them, and
 * finding the data of a range. layout_fetch.c fetches them. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "client/file/file_impl.h"

void file_begin_layout_locked(struct file *file, const struct file_attr *attr)
{
    file->fetched_size = attr->size;
    file->layout_base = attr->data_version;
    file->layout_version = attr->data_version;
    file->layout_valid = true;
}

void file_drop_layout_locked(struct file *file)
{
    layout_map_clear(&file->layout);
    file->layout_valid = false;
}

void file_drop_old_layout_locked(struct file *file)
{
    if (file->layout_valid && file->layout_version < file->attr.data_version) {
        file_drop_layout_locked(file);
    }
}

/* Record the inline extents of a commit for file_compact(). */
static void note_inline_locked(struct file *file,
                               const struct file_write *write,
                               struct source *const *sources)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < write->n_extents; i++) {
        const struct extent *extent = &write->extents[i];

        if (sources[i] == NULL) {
            file->inlined_end = extent->offset + extent->length;
            rc = range_set_add(&file->inlined, extent->offset,
                               file->inlined_end);
        }
    }
}

/* Punch the holes in the layout, and lay the extents over it. */
static int apply_write_locked(struct file *file,
                              const struct file_write *write,
                              struct source *const *sources)
{
    struct map_extent hole = { .length = 0 };
    int rc = 0;

    while (rc == 0 && write->holes != NULL &&
           extent_map_find(write->holes, map_extent_end(&hole), &hole)) {
        rc =
            layout_map_punch(&file->layout, hole.offset, map_extent_end(&hole));
    }
    for (size_t i = 0; rc == 0 && i < write->n_extents; i++) {
        const struct extent *extent = &write->extents[i];
        struct map_extent new = { .offset = extent->offset,
                                  .length = extent->length,
                                  .source_offset = extent->object_offset };

        new.source = sources[i] != NULL
                         ? source_ref(sources[i])
                         : source_new_inline(extent->data, extent->length);
        if (new.source == NULL) {
            return -ENOMEM;
        }
        rc = extent_map_put(&file->layout.extents, &new);
        source_unref(new.source);
    }
    return rc;
}

void file_committed(struct file *file,
                    const struct file_write *write,
                    struct source *const *sources,
                    const struct file_attr *attr)
{
    (void)pthread_mutex_lock(&file->lock);
    note_inline_locked(file, write, sources);
    if (file->layout_valid && file->layout_version != attr->data_version) {
        /* If the version is not the next one, or the write need not have raised
         * it, another mount may have changed the file. */
        if (file->layout_version + 1 == attr->data_version &&
            (write->n_extents > 0 || write->sets_size) &&
            apply_write_locked(file, write, sources) == 0) {
            file->layout_version = attr->data_version;
        } else {
            file_drop_layout_locked(file);
        }
    }
    file_rebase_locked(file, attr);
    file_set_attr_locked(file, attr);
    file_set_base_locked(file);
    if (attr->is_nameless && write->basis.is_late &&
        file->flushing.promised > 0 && file->removed_at == OP_POSITION_NONE) {
        file_discarded_locked(file, pending_bytes(&file->flushing),
                              "the file has been removed since");
    }
    if (attr->data_version == 0 && write->n_extents > 0) {
        file_set_gone_locked(file);
    }
    (void)pthread_mutex_unlock(&file->lock);
}

/* Search one generation. Returns false if it lacks the byte, and lowers `*end`
 * to its next data if that is earlier. */
static bool find_pending(const struct pending *pending,
                         uint64_t offset,
                         uint64_t *end,
                         struct file_piece *piece)
{
    struct map_extent extent;
    size_t from;
    size_t to;

    if (extent_map_find(&pending->map, offset, &extent)) {
        if (extent.offset <= offset) {
            uint64_t extent_end = map_extent_end(&extent);

            *end = MIN(extent_end, *end);
            piece->source = extent.source;
            piece->run = extent.length;
            piece->source_offset =
                extent.source_offset + (offset - extent.offset);
            return true;
        }
        *end = MIN(extent.offset, *end);
    }
    if (!pending_find_small(pending, offset, &from, &to)) {
        return false;
    }
    if (from > offset) {
        *end = MIN(from, *end);
        return false;
    }
    *end = MIN(to, *end);
    piece->data = pending->small->data + offset;
    return true;
}

/* As find_pending(), but a hole of the generation counts as found too. */
static bool find_in_generation(const struct pending *pending,
                               uint64_t offset,
                               uint64_t *end,
                               struct file_piece *piece)
{
    struct map_extent hole;

    if (find_pending(pending, offset, end, piece)) {
        return true;
    }
    if (!extent_map_find(&pending->holes, offset, &hole)) {
        return false;
    }
    *end =
        MIN(*end, hole.offset <= offset ? map_extent_end(&hole) : hole.offset);
    return hole.offset <= offset;
}

static void find_committed(const struct file *file,
                           uint64_t offset,
                           uint64_t *end,
                           struct file_piece *piece)
{
    struct map_extent extent;
    enum layout_kind kind =
        layout_map_find(&file->layout, offset, end, &extent);

    if (kind != LAYOUT_EXTENT) {
        /* Nothing was ever committed beyond the size. */
        piece->is_unknown = kind == LAYOUT_UNKNOWN &&
                            (!file->attr_known || offset < file->attr.size);
        return;
    }
    piece->source_offset = extent.source_offset + (offset - extent.offset);
    if (extent.source->data != NULL) {
        piece->data = extent.source->data + piece->source_offset;
    } else {
        piece->source = extent.source;
        piece->run = extent.length;
    }
}

void file_find_locked(const struct file *file,
                      uint64_t offset,
                      uint64_t end,
                      struct file_piece *ret_piece)
{
    memset(ret_piece, 0, sizeof *ret_piece);
    if (!find_in_generation(&file->active, offset, &end, ret_piece) &&
        (file->flushing.is_fenced ||
         !find_in_generation(&file->flushing, offset, &end, ret_piece))) {
        find_committed(file, offset, &end, ret_piece);
    }
    ret_piece->length = end - offset;
}
