#include "client/file/file_conflict.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/object/policy.h"

#include "client/file/file_order.h"
#include "client/file/file_state.h"
#include "client/file/file_view.h"

/* The content of the new file. */
struct content {
    uint64_t start;         /* the offset in the original at which it begins */
    struct extent *extents; /* owned; they borrow the bytes of `flushing` */
    size_t n_extents;
};

static int add_extent(struct content *content, const struct map_extent *mapped)
{
    for (uint64_t at = 0; at < mapped->length;) {
        struct extent piece = pending_inline_piece(mapped, at);

        if (ARRAY_GROW(&content->extents, content->n_extents) != 0) {
            return -ENOMEM;
        }
        at += piece.length;
        piece.offset -= content->start;
        content->extents[content->n_extents++] = piece;
    }
    return 0;
}

static int write_content(struct file *file,
                         const struct content *content,
                         uint64_t ino)
{
    const struct file_view *view = file_view(file);
    struct file_meta *meta = view->store->config.meta;
    const struct file_write write = {
        .ino = ino,
        .extents = content->extents,
        .n_extents = content->n_extents,
        .end = MAX(view->flushing->end, content->start) - content->start,
        .mtime_ns = view->flushing->mtime_ns,
        .is_encrypted = policy_is_encrypted(file_policy(file)),
    };
    const struct file_commit commit = { .writes = &write,
                                        .n_writes = 1,
                                        .is_promised = true,
                                        .ended_ino = view->ino,
                                        .ended_change =
                                            file_flushing_changes(file).last };
    struct file_attr attr;
    int rc = meta->commit(meta, &commit, &attr);

    return rc == 0 && attr.is_nameless ? -ENOENT : rc;
}

int file_conflict_save(struct file *file, const struct file_origin *origin)
{
    const struct file_view *view = file_view(file);
    struct file_meta *meta = view->store->config.meta;
    struct content content = { .start = UINT64_MAX };
    uint64_t ino = 0;
    int rc = origin->parent != 0 ? 0 : -ENOENT;

    EXTENT_MAP_FOR_EACH (extent, &view->flushing->map) {
        content.start = MIN(content.start, extent.offset);
        rc = rc != 0 ? rc : add_extent(&content, &extent);
    }
    if (rc == 0) {
        rc = meta->create_conflict(meta, origin, &ino);
    }
    if (rc == 0) {
        rc = write_content(file, &content, ino);
    }
    if (rc == 0) {
        log_error("another client has changed a file first; the refused writes "
                  "are kept beside it with the suffix .conflict-%" PRIx64
                  " ino=%#" PRIx64 " directory=%#" PRIx64 " offset=%" PRIu64,
                  ino, view->ino, origin->parent, content.start);
    }
    free(content.extents);
    return rc;
}
