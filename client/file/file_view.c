#include "client/file/file_view.h"

#include <sys/param.h>

static const struct state_machine file_known_machine = {
    "file_known",
    { [KNOWN_NOTHING] = { "nothing",
                          STATE_BIT(KNOWN_NOTHING) | STATE_BIT(KNOWN_ATTR) },
      [KNOWN_ATTR] = { "attr",
                       STATE_BIT(KNOWN_NOTHING) | STATE_BIT(KNOWN_LAYOUT) },
      [KNOWN_LAYOUT] = { "layout", STATE_BIT(KNOWN_ATTR) } }
};

void file_view_set_attr(struct file_view *view, const struct file_attr *attr)
{
    if (!file_view_has_attr(view) ||
        attr->data_version >= view->attr.data_version) {
        view->attr = *attr;
    }
    if (!file_view_has_attr(view)) {
        state_move(&file_known_machine, &view->known_state, KNOWN_ATTR);
    }
}

void file_view_begin_layout(struct file_view *view,
                            const struct file_attr *attr)
{
    view->fetched_size = attr->size;
    view->layout_base = attr->data_version;
    view->layout_version = attr->data_version;
    state_move(&file_known_machine, &view->known_state, KNOWN_LAYOUT);
}

void file_view_drop_layout(struct file_view *view)
{
    layout_map_clear(&view->layout);
    if (file_view_has_layout(view)) {
        state_move(&file_known_machine, &view->known_state, KNOWN_ATTR);
    }
}

void file_view_drop_attr(struct file_view *view)
{
    file_view_drop_layout(view);
    state_move(&file_known_machine, &view->known_state, KNOWN_NOTHING);
}

void file_view_drop_old_layout(struct file_view *view)
{
    if (file_view_has_layout(view) &&
        view->layout_version < view->attr.data_version) {
        file_view_drop_layout(view);
    }
}

/* Record the inline extents of a commit for file_compact(). */
static void note_inline_locked(struct file_view *view,
                               const struct file_write *write)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < write->n_extents; i++) {
        const struct extent *extent = &write->extents[i];

        if (extent->data != nullptr) {
            view->inlined.end = extent->offset + extent->length;
            rc = extent_map_add(&view->inlined.ranges, extent->offset,
                                view->inlined.end);
        }
    }
}

/* Punch the holes in the layout, and lay the extents over it. */
static int apply_write_locked(struct file_view *view,
                              const struct file_write *write)
{
    struct map_extent hole = { .length = 0 };
    int rc = 0;

    while (rc == 0 && write->holes != nullptr &&
           extent_map_find(write->holes, map_extent_end(&hole), &hole)) {
        rc =
            layout_map_punch(&view->layout, hole.offset, map_extent_end(&hole));
    }
    for (size_t i = 0; rc == 0 && i < write->n_extents; i++) {
        const struct extent *extent = &write->extents[i];
        struct map_extent new = { .offset = extent->offset,
                                  .length = extent->length,
                                  .source_offset = extent->object_offset };

        new.source = extent->source != nullptr
                         ? source_ref(extent->source)
                         : source_new_inline(extent->data, extent->length);
        if (new.source == nullptr) {
            return -ENOMEM;
        }
        rc = extent_map_put(&view->layout.extents, &new);
        source_unref(new.source);
    }
    return rc;
}

void file_view_commit(struct file_view *view,
                      const struct file_write *write,
                      const struct file_attr *attr)
{
    note_inline_locked(view, write);
    if (file_view_has_layout(view) &&
        view->layout_version != attr->data_version) {
        /* If the version is not the next one, or the write need not have raised
         * it, another mount may have changed the file. */
        if (view->layout_version + 1 == attr->data_version &&
            (write->n_extents > 0 || write->sets_size) &&
            apply_write_locked(view, write) == 0) {
            view->layout_version = attr->data_version;
        } else {
            file_view_drop_layout(view);
        }
    }
    file_view_set_attr(view, attr);
}

void file_view_cut(struct file_view *view,
                   uint64_t from,
                   uint64_t to,
                   const struct file_attr *attr)
{
    struct map_extent first;

    if (file_view_has_layout(view) &&
        attr->data_version != view->layout_version) {
        /* The version increment must come from this change. If the change had
         * no effect, it came from another mount. */
        bool has_effect =
            !file_view_has_attr(view) || attr->size != view->attr.size ||
            (extent_map_find(&view->layout.extents, from, &first) &&
             first.offset < to);

        if (has_effect && attr->data_version == view->layout_version + 1 &&
            layout_map_punch(&view->layout, from, to) == 0) {
            view->layout_version = attr->data_version;
        } else {
            file_view_drop_layout(view);
        }
    }
    file_view_set_attr(view, attr);
}

/* --------------------------------------------------------------- looking up */

/* The size with the pending data, if the committed data has `size`. */
static uint64_t overlay_size_locked(const struct file_view *view, uint64_t size)
{
    if (!view->flushing->is_fenced) {
        size = pending_file_size(view->flushing, size);
    }
    return pending_file_size(view->active, size);
}

uint64_t file_view_size(const struct file_view *view)
{
    return overlay_size_locked(view,
                               file_view_has_attr(view) ? view->attr.size : 0);
}

uint64_t file_view_preallocated_end(const struct file_view *view)
{
    uint64_t active_end = pending_preallocated_end(view->active);
    uint64_t flushing_end = pending_preallocated_end(view->flushing);

    return MAX(view->attr.preallocated_to, MAX(active_end, flushing_end));
}

int64_t file_view_ctime(const struct file_view *view)
{
    return MAX(view->attr.ctime_ns, view->flushing->set.ctime_ns);
}

void file_overlay_attr(struct file *file, struct file_attr *attr)
{
    struct file_view *view = file_view(file);
    struct file_attr committed;
    uint64_t pending;
    uint64_t hidden;

    LOCK_GUARD(view->lock);
    view->attr.ctime_ns = MAX(view->attr.ctime_ns, attr->ctime_ns);
    if (file_view_has_attr(view) &&
        view->attr.data_version > attr->data_version) {
        *attr = view->attr;
    }
    committed = *attr;
    hidden = MAX(pending_hidden_bytes(view->active, attr->size),
                 view->flushing->is_fenced
                     ? 0
                     : pending_hidden_bytes(view->flushing, attr->size));
    attr->allocated = MIN(attr->allocated, attr->size - hidden);
    attr->size = overlay_size_locked(view, attr->size);
    pending = view->active->map.bytes + view->flushing->map.bytes;
    if (pending > 0) {
        /* An estimate: overwritten bytes count twice, but never beyond what the
         * file can have. */
        attr->allocated += pending;
        attr->allocated = MIN(attr->allocated, attr->size);
    }
    file_view_overlay_space(view, &committed, attr);
    if (view->active->mtime_ns != 0) {
        attr->mtime_ns = view->active->mtime_ns;
    } else if (view->flushing->mtime_ns != 0) {
        attr->mtime_ns = view->flushing->mtime_ns;
    }
}

bool file_view_is_destroyed_by(const struct file_view *view,
                               const struct pending *pending)
{
    return (!file_view_has_attr(view) || view->attr.allocated > 0) &&
           pending_changes_below(pending, file_view_has_attr(view)
                                              ? view->attr.size
                                              : UINT64_MAX);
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

    if (extent == nullptr || extent->source == nullptr) {
        return piece;
    }
    piece.source_offset = extent->source_offset + (offset - extent->offset);
    if (extent->source->buf != nullptr) {
        piece.data = extent->source->buf->data + piece.source_offset;
    } else {
        piece.source = extent->source;
        piece.run = extent->length;
    }
    return piece;
}

void file_view_find(const struct file_view *view,
                    uint64_t offset,
                    uint64_t end,
                    struct file_piece *ret_piece)
{
    struct map_extent extent;
    bool is_known = find_pending(view->active, offset, &end, &extent) ||
                    (!view->flushing->is_fenced &&
                     find_pending(view->flushing, offset, &end, &extent)) ||
                    layout_map_get(&view->layout, offset, &end, &extent);

    *ret_piece = file_piece_of(is_known ? &extent : nullptr, offset, end);
    /* Nothing was ever committed beyond the size. */
    ret_piece->is_unknown =
        !is_known && (!file_view_has_attr(view) || offset < view->attr.size);
}
