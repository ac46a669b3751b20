/* A byte is reserved if it is preallocated and has no data. The attributes have
 * only the bounds of all ranges, so several ranges are fetched separately. */
#include "client/file/file_reserved.h"

#include <errno.h>
#include <sys/param.h>

#include "common/object/policy.h"

#include "client/data/write_room.h"
#include "client/file/file_store.h"
#include "client/file/file_view.h"

/* Filling ranges changes none of these figures. */
static bool has_ranges(const struct file_view *view)
{
    const struct file_attr *then = &view->ranges.attr;
    const struct file_attr *now = &view->attr;

    return then->preallocated_from == now->preallocated_from &&
           then->preallocated_to == now->preallocated_to &&
           then->allocated + then->unwritten == now->allocated + now->unwritten;
}

static bool has_any(const struct file_view *view)
{
    return view->attr.reserved > 0 || view->active->preallocated.count > 0 ||
           view->flushing->preallocated.count > 0;
}

/* Lowers `*end` to where the result may change, like the next function. */
static bool is_in_committed(const struct file_view *view,
                            uint64_t offset,
                            uint64_t *end)
{
    const struct file_attr *attr = &view->attr;
    struct map_extent range;

    if (attr->preallocated_has_gaps && has_ranges(view)) {
        return extent_map_get(&view->ranges.map, offset, end, &range);
    }
    if (offset >= attr->preallocated_to) {
        return false;
    }
    *end = MIN(*end, offset < attr->preallocated_from ? attr->preallocated_from
                                                      : attr->preallocated_to);
    return offset >= attr->preallocated_from;
}

enum origin {
    ORIGIN_NONE,
    ORIGIN_PENDING,
    ORIGIN_COMMITTED,
    ORIGINS
};

static enum origin find_origin(const struct file_view *view,
                               uint64_t offset,
                               uint64_t *end)
{
    const struct pending *const generations[] = { view->active,
                                                  view->flushing };
    struct map_extent range;

    for (size_t i = 0; i < (view->flushing->is_fenced ? 1u : 2u); i++) {
        if (extent_map_get(&generations[i]->preallocated, offset, end,
                           &range)) {
            return ORIGIN_PENDING;
        }
        if (extent_map_get(&generations[i]->holes, offset, end, &range)) {
            return ORIGIN_NONE;
        }
    }
    return is_in_committed(view, offset, end) ? ORIGIN_COMMITTED : ORIGIN_NONE;
}

uint64_t file_view_count_reserved(const struct file_view *view,
                                  uint64_t offset,
                                  uint64_t length)
{
    const struct file_attr *attr = &view->attr;
    uint64_t to = offset + MIN(length, UINT64_MAX - offset);
    uint64_t sizes[ORIGINS] = { 0 };
    uint64_t left = attr->reserved;

    while (has_any(view) && offset < to) {
        uint64_t end = to;
        enum origin origin = find_origin(view, offset, &end);
        struct file_piece piece = { .length = end - offset };

        if (origin != ORIGIN_NONE) {
            file_view_find(view, offset, end, &piece);
        }
        if (piece.source == nullptr && piece.data == nullptr) {
            sizes[origin] += piece.length;
        }
        offset += piece.length;
    }
    if (left < attr->unwritten) { /* pending data may have used it up (P4) */
        left -= MIN(left, view->active->map.bytes + view->flushing->map.bytes);
    }
    return sizes[ORIGIN_PENDING] + MIN(sizes[ORIGIN_COMMITTED], left);
}

int file_count_reserved(struct file *file,
                        uint64_t offset,
                        uint64_t length,
                        uint64_t *ret_size)
{
    struct file_view *view = file_view(file);
    int rc = 0;

    *ret_size = 0;
    LOCK_GUARD(view->lock);
    if (!has_any(view)) {
        return 0;
    }
    if (file_view_is_all(view, offset, length)) {
        *ret_size = view->attr.reserved;
        return 0;
    }
    if (!file_view_has_attr(view) ||
        (view->attr.allocated > 0 && offset < view->attr.size &&
         file_view_count_reserved(view, offset, length) > 0)) {
        rc = file_view_load(view, offset, length);
    }
    if (rc == 0) {
        *ret_size = file_view_count_reserved(
            view, offset == UINT64_MAX ? file_view_size(view) : offset, length);
    }
    return *ret_size > 0 && view->attr.preallocated_has_gaps &&
                   !has_ranges(view)
               ? -ERR_NEEDS_SHARD
               : rc;
}

int file_set_ranges(struct file *file,
                    const struct file_attr *attr,
                    const uint64_t *bounds,
                    size_t n_bounds)
{
    struct file_view *view = file_view(file);
    int rc = 0;

    LOCK_GUARD(view->lock);
    extent_map_clear(&view->ranges.map);
    for (size_t i = 0; rc == 0 && i + 1 < n_bounds; i += 2) {
        rc = bounds[i] < bounds[i + 1] && bounds[i + 1] <= FILE_SIZE_MAX
                 ? extent_map_add(&view->ranges.map, bounds[i], bounds[i + 1])
                 : -EPROTO;
    }
    view->ranges.attr = rc == 0 ? *attr : (struct file_attr){ .size = 0 };
    return rc;
}

int file_store_make_room(struct file_store *store,
                         uint32_t policy,
                         uint64_t size)
{
    const struct log_env *env =
        file_store_env(store, file_store_resolve(store, policy_cold(policy)));

    return env != nullptr ? write_room_make(env, size) : 0;
}
