/* Small synced writes, as made by databases.
 *
 * Storing a few pages in their own object takes three round trips: put, sync
 * and commit. file_fsync() commits them inline instead, which takes one. Inline
 * data is costly for the shard and for the mounts, which keep layouts in
 * memory. So the fsync that reaches INLINE_SIZE_MAX, and a writer's close, wait
 * for the shard to pack it. While that fails, no more data is stored inline. */
#include <inttypes.h>

#include "common/clock.h"

#include "client/file/file_impl.h"

#define INLINE_SIZE_MAX ((uint64_t)1 << 20)

/* After a failure, which may leave orphaned blocks. */
#define RETRY_MS 10000

bool file_may_inline_locked(const struct file *file)
{
    return file_has_attr_locked(file) && file->attr.size > 0 &&
           file->inlined.ranges.bytes < INLINE_SIZE_MAX;
}

/* Earlier writers may have left inline data that only the shard knows of. */
static bool is_due(struct file *file, bool is_closed, uint64_t *ret_end)
{
    uint64_t size;
    bool due;

    (void)pthread_mutex_lock(&file->lock);
    size = is_closed && !file->inlined.is_known ? file->attr.allocated
                                                : file->inlined.ranges.bytes;
    due = file->inlined.is_synced_here &&
          clock_mono_ms() >= file->inlined.pack_after_ms &&
          (is_closed ? size > FILE_INLINE_MAX : size >= INLINE_SIZE_MAX);
    *ret_end = file->inlined.end;
    (void)pthread_mutex_unlock(&file->lock);
    return due && !objio_lacks_nodes(file->store->config.objio);
}

/* Free the layout's copy of the packed bytes. Pages that predate their commits
 * must not fill the gaps: see layout_fetch.c. */
static void forget_packed_locked(struct file *file)
{
    EXTENT_MAP_FOR_EACH (range, &file->inlined.ranges) {
        if (extent_map_cut(&file->layout.extents, range.offset, range.length) !=
                0 ||
            extent_map_cut(&file->layout.complete, range.offset,
                           range.length) != 0) {
            file_drop_layout_locked(file);
        }
    }
    file->layout_base = file->layout_version;
    extent_map_clear(&file->inlined.ranges);
}

static void pack_held(struct file *file, uint64_t end)
{
    struct file_meta *meta = file->store->config.meta;
    int rc = meta->pack(meta, file->ino, end);

    LOCK_GUARD(&file->lock);
    file->inlined.is_known = rc == 0;
    if (rc != 0) {
        log_debug("cannot move inline data into an object ino=%#" PRIx64
                  " error=\"%s\"",
                  file->ino, err_text(rc));
        file->inlined.pack_after_ms = clock_mono_ms() + RETRY_MS;
    } else if (file->inlined.ranges.bytes > FILE_INLINE_MAX) {
        forget_packed_locked(file);
    }
}

/* flush_lock keeps out commits, which would make the shard drop its copy. */
void file_compact(struct file *file, bool is_closed)
{
    uint64_t end;

    if (!is_due(file, is_closed, &end)) {
        return;
    }
    LOCK_GUARD(&file->flush_lock);
    if (is_due(file, is_closed, &end)) {
        pack_held(file, end);
    }
}
