/* The committed extents of a file: applying this mount's commits to them, and
 * finding the data of a range. layout_fetch.c fetches them. */

#include "client/file/file_impl.h"

void file_begin_layout_locked(struct file *file, const struct file_attr *attr)
{
    file->fetched_size = attr->size;
    file->layout_base = attr->data_version;
    file->layout_version = attr->data_version;
    state_move(&file_known_machine, &file->known_state, KNOWN_LAYOUT);
}

void file_drop_layout_locked(struct file *file)
{
    layout_map_clear(&file->layout);
    if (file_has_layout_locked(file)) {
        state_move(&file_known_machine, &file->known_state, KNOWN_ATTR);
    }
}

void file_drop_attr_locked(struct file *file)
{
    file_drop_layout_locked(file);
    state_move(&file_known_machine, &file->known_state, KNOWN_NOTHING);
}

void file_drop_old_layout_locked(struct file *file)
{
    if (file_has_layout_locked(file) &&
        file->layout_version < file->attr.data_version) {
        file_drop_layout_locked(file);
    }
}

/* Record the inline extents of a commit for file_compact(). */
static void note_inline_locked(struct file *file,
                               const struct file_write *write)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < write->n_extents; i++) {
        const struct extent *extent = &write->extents[i];

        if (extent->data != NULL) {
            file->inlined.end = extent->offset + extent->length;
            rc = extent_map_add(&file->inlined.ranges, extent->offset,
                                file->inlined.end);
        }
    }
}

/* Punch the holes in the layout, and lay the extents over it. */
static int apply_write_locked(struct file *file, const struct file_write *write)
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

        new.source = extent->source != NULL
                         ? source_ref(extent->source)
                         : source_new_inline(extent->data, extent->length);
        if (new.source == NULL) {
            return -ENOMEM;
        }
        rc = extent_map_put(&file->layout.extents, &new);
        source_unref(new.source);
    }
    return rc;
}

/* Whether the file has promised data that this mount has not removed. */
static bool is_wanted(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file->flushing.promised > 0 && file->removed_at == OP_POSITION_NONE;
}

void file_committed(struct file *file,
                    const struct file_write *write,
                    const struct file_attr *attr)
{
    bool is_lost = attr->is_nameless && write->basis.is_late && is_wanted(file);

    if (is_lost) {
        (void)file_keep_conflict_held(file); /* or else W2 applies */
    }
    LOCK_GUARD(&file->lock);
    note_inline_locked(file, write);
    if (file_has_layout_locked(file) &&
        file->layout_version != attr->data_version) {
        /* If the version is not the next one, or the write need not have raised
         * it, another mount may have changed the file. */
        if (file->layout_version + 1 == attr->data_version &&
            (write->n_extents > 0 || write->sets_size) &&
            apply_write_locked(file, write) == 0) {
            file->layout_version = attr->data_version;
        } else {
            file_drop_layout_locked(file);
        }
    }
    file_rebase_locked(file, attr);
    file_set_attr_locked(file, attr);
    file_set_base_locked(file);
    if (is_lost) {
        file_discarded_locked(file, file->flushing.map.bytes,
                              "the file has been removed since");
    }
    if (attr->data_version == 0 && write->n_extents > 0) {
        file_set_gone_locked(file);
    }
}

/* extent_map_get() for the data and the holes of one generation. */
static bool find_pending(const struct pending *pending,
                         uint64_t offset,
                         uint64_t *end,
                         struct map_extent *ret_extent)
{
    return extent_map_get(&pending->map, offset, end, ret_extent) ||
           extent_map_get(&pending->holes, offset, end, ret_extent);
}

struct file_piece file_piece_of(const struct map_extent *extent,
                                uint64_t offset,
                                uint64_t end)
{
    struct file_piece piece = { .length = end - offset };

    if (extent == NULL || extent->source == NULL) {
        return piece;
    }
    piece.source_offset = extent->source_offset + (offset - extent->offset);
    if (extent->source->buf != NULL) {
        piece.data = extent->source->buf->data + piece.source_offset;
    } else {
        piece.source = extent->source;
        piece.run = extent->length;
    }
    return piece;
}

void file_find_locked(const struct file *file,
                      uint64_t offset,
                      uint64_t end,
                      struct file_piece *ret_piece)
{
    struct map_extent extent;
    bool is_known = find_pending(&file->active, offset, &end, &extent) ||
                    (!file->flushing.is_fenced &&
                     find_pending(&file->flushing, offset, &end, &extent)) ||
                    layout_map_get(&file->layout, offset, &end, &extent);

    *ret_piece = file_piece_of(is_known ? &extent : NULL, offset, end);
    /* Nothing was ever committed beyond the size. */
    ret_piece->is_unknown =
        !is_known && (!file_has_attr_locked(file) || offset < file->attr.size);
}
