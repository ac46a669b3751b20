/* Small synced writes, as made by databases.
 *
 * Storing a few pages in their own object takes three round trips: put, sync
 * and commit. file_fsync() commits them inline instead, which takes one. Inline
 * data is costly for the shard and for the mounts, which keep layouts in
 * memory. So the fsync that reaches INLINE_SIZE_MAX, and a writer's close, wait
 * for the shard to pack it. While that fails, no more data is stored inline. */
#include <inttypes.h>

#include "common/clock.h"

#include "client/file/file_order.h"
#include "client/file/file_view.h"

constexpr uint64_t INLINE_SIZE_MAX = (uint64_t)1 << 20;

/* After a failure, which may leave orphaned blocks. */
constexpr int RETRY_MS = 10000;

bool file_view_admit_inline(struct file_view *view, bool is_urgent)
{
    view->inlined.is_synced_here = true;
    return (file_view_has_attr(view) && view->attr.size > 0 &&
            view->inlined.ranges.bytes < INLINE_SIZE_MAX) ||
           (is_urgent && view->inlined.ranges.bytes == 0);
}

bool file_view_prefers_object(struct file_view *view, size_t length)
{
    bool has_choice = length >= SYNC_ROUTE_LENGTH_MIN &&
                      clock_mono_ms() >= view->inlined.pack_after_ms &&
                      !objio_lacks_nodes(view->store->config.objio);

    view->inlined.routed_ns = has_choice ? clock_mono_ns() : 0;
    return has_choice && sync_route_uses_objects(&view->inlined.route);
}

static void time_route(struct file_view *view)
{
    LOCK_GUARD(view->lock);
    if (view->inlined.routed_ns != 0) {
        sync_route_note(&view->inlined.route,
                        clock_mono_ns() - view->inlined.routed_ns);
        view->inlined.routed_ns = 0;
    }
}

/* Earlier writers may have left inline data that only the shard knows of. */
static bool is_due(struct file_view *view, bool is_closed, uint64_t *ret_end)
{
    uint64_t size;
    bool due;

    (void)pthread_mutex_lock(view->lock);
    size = is_closed && !view->inlined.is_known ? view->attr.allocated
                                                : view->inlined.ranges.bytes;
    due = view->inlined.is_synced_here &&
          clock_mono_ms() >= view->inlined.pack_after_ms &&
          (is_closed ? size > FILE_INLINE_MAX : size >= INLINE_SIZE_MAX);
    *ret_end = view->inlined.end;
    (void)pthread_mutex_unlock(view->lock);
    return due && !objio_lacks_nodes(view->store->config.objio);
}

/* Free the layout's copy of the packed bytes. Pages that predate their commits
 * must not fill the gaps: see layout_fetch.c. */
static void forget_packed_locked(struct file_view *view)
{
    EXTENT_MAP_FOR_EACH (range, &view->inlined.ranges) {
        if (extent_map_cut(&view->layout.extents, range.offset, range.length) !=
                0 ||
            extent_map_cut(&view->layout.complete, range.offset,
                           range.length) != 0) {
            file_view_drop_layout(view);
        }
    }
    view->layout_base = view->layout_version;
    extent_map_clear(&view->inlined.ranges);
}

static void pack_held(struct file_view *view, uint64_t end)
{
    struct file_meta *meta = view->store->config.meta;
    int rc = meta->pack(meta, view->ino, end);

    LOCK_GUARD(view->lock);
    view->inlined.is_known = rc == 0;
    if (rc != 0) {
        log_debug("cannot move inline data into an object ino=%#" PRIx64
                  " error=\"%s\"",
                  view->ino, err_text(rc));
        view->inlined.pack_after_ms = clock_mono_ms() + RETRY_MS;
    } else if (view->inlined.ranges.bytes > FILE_INLINE_MAX) {
        forget_packed_locked(view);
    }
}

/* flush_lock keeps out commits, which would make the shard drop its copy. */
void file_compact(struct file *file, bool is_closed)
{
    struct file_view *view = file_view(file);
    uint64_t end;

    if (is_due(view, is_closed, &end)) {
        LOCK_GUARD(&file_order(file)->flush_lock);
        if (is_due(view, is_closed, &end)) {
            pack_held(view, end);
        }
    }
    time_route(view);
}
