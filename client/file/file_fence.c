/* Prevents changes made under a file lock from taking effect after it ends.
 *
 * A lock can expire between the check that admits a request and the moment at
 * which the request takes effect. Requests that change a file are therefore
 * bracketed by file_begin_change() and file_end_change(), and file_fence()
 * fails all that are in progress. What has already been sent belongs to the
 * expired session, and the shard refuses it. Thread-safe; no call blocks. */

#include <assert.h>

#include "client/file/file_impl.h"

int file_begin_change(struct file *file)
{
    LOCK_GUARD(&file->lock);
    int rc = file->is_fenced || file->is_gone ? -EIO : 0;

    file->n_changes += rc == 0;
    return rc;
}

void file_end_change(struct file *file)
{
    LOCK_GUARD(&file->lock);
    assert(file->n_changes > 0);
    if (--file->n_changes == 0) {
        file->is_fenced = false;
    }
}

void file_fence(struct file *file)
{
    uint64_t size;

    LOCK_GUARD(&file->lock);
    file->is_fenced = file->n_changes > 0;
    /* The calling thread may be the one that commits `flushing`, so that is
     * only marked. */
    file->flushing.is_fenced = file_is_flushing_locked(file);
    size = file->active.map.bytes;
    if (size > 0 || file->active.set.valid != 0) {
        file_discarded_locked(file, size, "lock expired");
        file->lost_error = -EIO;
    }
    pending_discard(&file->active);
    file_trim_promise_locked(file);
    file_record_locked(file);
}

bool file_is_fenced(struct file *file)
{
    LOCK_GUARD(&file->lock);
    return file->is_fenced;
}

void file_unlocked(struct file *file)
{
    LOCK_GUARD(&file->lock);
    if (file_has_failed(file)) {
        file_set_conditional_locked(file);
    }
}
