/* Promised data that is late, while another client has written to its file or
 * removed it (invariant W3 of docs/design/write-back.md).
 *
 * The data may be the copy of something that the program has removed since, and
 * the mount cannot know of what. So it saves the data in a new file before it
 * sends its later changes. Only if that fails must it cancel them (W2). The
 * bytes are in memory and have granted space (W1), so they go inline. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/array.h"
#include "common/object/policy.h"

#include "client/file/file_impl.h"
#include "client/meta/session_replay.h"

/* The content of the new file. */
struct content {
    uint64_t start;         /* the offset in the original at which it begins */
    struct extent *extents; /* owned; they borrow the bytes of `flushing` */
    size_t n_extents;
};

void file_set_origin(struct file *file, const struct file_origin *origin)
{
    LOCK_GUARD(&file->lock);
    if (file_is_dirty_locked(file) && file->origin == NULL) {
        file->origin = malloc(sizeof *origin);
    }
    if (file->origin != NULL) {
        *file->origin = *origin;
    }
}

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
    struct file_meta *meta = file->store->config.meta;
    const struct file_write write = {
        .ino = ino,
        .extents = content->extents,
        .n_extents = content->n_extents,
        .end = MAX(file->flushing.end, content->start) - content->start,
        .mtime_ns = file->flushing.mtime_ns,
        .is_encrypted = policy_is_encrypted(file->policy),
    };
    const struct file_commit commit = { .writes = &write,
                                        .n_writes = 1,
                                        .is_promised = true };
    struct file_attr attr;
    int rc = meta->commit(meta, &commit, &attr);

    return rc == 0 && attr.is_nameless ? -ENOENT : rc;
}

static int save(struct file *file, const struct file_origin *origin)
{
    struct file_meta *meta = file->store->config.meta;
    struct content content = { .start = UINT64_MAX };
    uint64_t ino = 0;
    int rc = origin->parent != 0 ? 0 : -ENOENT;

    EXTENT_MAP_FOR_EACH (extent, &file->flushing.map) {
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
                  ino, file->ino, origin->parent, content.start);
    }
    free(content.extents);
    return rc;
}

int file_keep_conflict_held(struct file *file)
{
    struct file_origin origin = { .parent = 0 };
    bool is_due;
    int rc;

    (void)pthread_mutex_lock(&file->lock);
    assert(file->flushing_state == FLUSHING_TAKEN);
    is_due = file->flushing.promised > 0 && !file->flushing.is_fenced;
    if (file->origin != NULL) {
        origin = *file->origin;
    }
    (void)pthread_mutex_unlock(&file->lock);
    if (!is_due) {
        return 0;
    }
    rc = file->flushing.map.count > 0 ? save(file, &origin) : 0;
    if (rc != 0) {
        return file_error_is_transient(rc) ? rc : 0;
    }
    session_count_conflict(file->store->config.session);
    LOCK_GUARD(&file->lock);
    file->flushing.promised = 0;
    file_trim_promise_locked(file);
    return 0;
}

int file_drop_conflict_locked(struct file *file)
{
    int rc;

    file_begin_flush_locked(file);
    (void)pthread_mutex_unlock(&file->lock);
    rc = file_keep_conflict_held(file);
    (void)pthread_mutex_lock(&file->lock);
    if (rc == 0 || file->flushing.is_fenced) {
        file_discarded_locked(file, file->flushing.map.bytes,
                              "another client has written to the file since");
        file->lost_error = -EIO;
        pending_discard(&file->flushing);
        file->flushing.n_losses =
            session_n_data_losses(file->store->config.session);
        file_record_locked(file);
    }
    file_redirty_locked(file); /* a flush must still wait for its objects */
    file_end_flush_locked(file);
    return rc;
}
