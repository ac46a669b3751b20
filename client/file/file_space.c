/* The *space* of a file, which st_blocks reports: the bytes that have data or
 * are preallocated.
 *
 * It must be the same before and after a commit. So for each range that pending
 * changes cover, the count adds what the range will hold, and subtracts what
 * the committed file holds there. The attributes tell that for most files. For
 * the others it takes the layout. */
#include <sys/param.h>

#include "client/file/file_view.h"

/* The ranges that a count without RPCs visits. It precedes many reads. */
constexpr unsigned QUICK_RANGES_MAX = 64;

/* Counts of a file that keeps being committed meanwhile. */
constexpr unsigned ATTEMPTS_MAX = 3;

/* The file's lock is held, except while the layout is loaded. */
struct count {
    struct file_view *view; /* borrowed */
    struct file_attr base;  /* of the committed file */
    bool is_quick;          /* it may neither load the layout nor take long */
    uint64_t added;
    uint64_t removed;
    /* -EAGAIN a quick count cannot go on, or the file has been committed;
     * -ERR_NEEDS_SHARD only the shard knows a range; or that of a load. */
    int rc;
};

static bool has_layout_of_base(const struct count *count)
{
    return file_view_has_layout(count->view) &&
           count->view->layout_version == count->base.data_version;
}

/* The committed data in from..to-1. */
static uint64_t count_data(struct count *count, uint64_t from, uint64_t to)
{
    struct file_view *view = count->view;
    uint64_t size = 0;

    to = MIN(to, count->base.size);
    if (from >= to || count->base.allocated == 0) {
        return 0;
    }
    if (count->base.allocated == count->base.size) {
        return to - from;
    }
    while (count->rc == 0 && from < to) {
        struct map_extent extent;
        uint64_t end = to;

        if (has_layout_of_base(count) &&
            layout_map_get(&view->layout, from, &end, &extent)) {
            size += extent.source != nullptr ? end - from : 0;
            from = end;
        } else {
            count->rc =
                count->is_quick ? -EAGAIN : file_view_load(view, from, 1);
        }
        if (count->rc == 0 && !has_layout_of_base(count)) {
            count->rc = -EAGAIN;
        }
    }
    return size;
}

/* The committed space in from..to-1. */
static uint64_t count_committed(struct count *count, uint64_t from, uint64_t to)
{
    const struct file_attr *base = &count->base;
    uint64_t first = MIN(MAX(from, base->preallocated_from), to);
    uint64_t end = MAX(MIN(to, base->preallocated_to), first);

    if (base->preallocated_has_gaps &&
        count_data(count, first, end) < end - first && count->rc == 0) {
        count->rc = -ERR_NEEDS_SHARD;
    }
    return count_data(count, from, first) + (end - first) +
           count_data(count, end, to);
}

/* Whether the generation covers `offset`. Lowers `*end` as extent_map_get(). */
static bool find_in(const struct pending *pending,
                    uint64_t offset,
                    uint64_t *end,
                    bool *ret_has_space)
{
    struct map_extent extent;

    *ret_has_space =
        extent_map_get(&pending->map, offset, end, &extent) ||
        extent_map_get(&pending->preallocated, offset, end, &extent);
    return *ret_has_space ||
           extent_map_get(&pending->holes, offset, end, &extent);
}

/* Visit the pending ranges from `offset` on. */
static void walk(struct count *count, uint64_t offset)
{
    const struct file_view *view = count->view;

    for (size_t n = 0; count->rc == 0 && offset < UINT64_MAX; n++) {
        uint64_t end = UINT64_MAX;
        bool has_space;

        if (find_in(view->active, offset, &end, &has_space) ||
            (!view->flushing->is_fenced &&
             find_in(view->flushing, offset, &end, &has_space))) {
            count->added += has_space ? end - offset : 0;
            count->removed += count_committed(count, offset, end);
        }
        if (count->is_quick && n == QUICK_RANGES_MAX) {
            count->rc = -EAGAIN;
        }
        offset = end;
    }
}

/* Whether the generation hides all of the committed file. */
static bool hides_all(const struct pending *pending,
                      const struct file_attr *base)
{
    struct map_extent hole;

    return !pending->is_fenced && extent_map_find(&pending->holes, 0, &hole) &&
           hole.offset == 0 &&
           hole.length >= MAX(base->size, base->preallocated_to);
}

/* Errors: those of struct count */
static int count_space(struct count count, uint64_t *ret_space)
{
    const struct file_view *view = count.view;
    bool only_overwrites = count.base.allocated == count.base.size &&
                           view->active->holes.count == 0 &&
                           view->flushing->holes.count == 0;
    uint64_t space;

    if (hides_all(view->active, &count.base) ||
        hides_all(view->flushing, &count.base)) {
        count.base = (struct file_attr){ .size = 0 };
    }
    /* Up to its size, such a file has data before and afterwards. */
    walk(&count, only_overwrites ? count.base.size : 0);
    space = count.base.allocated + count.base.unwritten + count.added;
    *ret_space = space - MIN(space, count.removed);
    return count.rc;
}

void file_view_overlay_space(struct file_view *view,
                             const struct file_attr *committed,
                             struct file_attr *attr)
{
    const struct count count = { .view = view,
                                 .base = *committed,
                                 .is_quick = true };
    uint64_t space;

    attr->is_space_estimated = count_space(count, &space) != 0;
    if (attr->is_space_estimated) {
        space = attr->allocated + committed->unwritten +
                view->active->preallocated.bytes +
                view->flushing->preallocated.bytes;
        space = MIN(space, MAX(attr->size, file_view_preallocated_end(view)));
    }
    attr->allocated = MIN(attr->allocated, space);
    attr->unwritten = space - attr->allocated;
    attr->reserved =
        attr->unwritten -
        MIN(attr->unwritten, committed->unwritten - committed->reserved);
}

static int count_exactly(struct file_view *view, uint64_t *ret_space)
{
    LOCK_GUARD(view->lock);
    int rc = file_view_has_attr(view) ? 0 : file_view_load(view, 0, 1);

    return rc != 0
               ? rc
               : count_space((struct count){ .view = view, .base = view->attr },
                             ret_space);
}

int file_count_space(struct file *file, uint64_t *ret_space)
{
    struct file_view *view = file_view(file);
    struct file_store *store = view->store;
    int rc = -EAGAIN;

    for (unsigned i = 0; rc == -EAGAIN && i < ATTEMPTS_MAX; i++) {
        rc = count_exactly(view, ret_space);
        if (rc == -ERR_NEEDS_SHARD && !store->is_failing &&
            !objio_lacks_nodes(store->config.objio)) {
            rc = file_flush_keep_errors(file);
            rc = rc != 0 ? rc : -EAGAIN;
        }
    }
    return rc;
}
