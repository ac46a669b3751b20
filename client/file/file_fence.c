#include "client/file/file_fence.h"

#include <assert.h>
#include <errno.h>

#include "client/file/file_impl.h"

int file_begin_change(struct file *file)
{
    int rc;

    (void)pthread_mutex_lock(&file->lock);
    rc = file->is_fenced || file->is_gone ? -EIO : 0;
    file->n_changes += rc == 0;
    (void)pthread_mutex_unlock(&file->lock);
    return rc;
}

void file_end_change(struct file *file)
{
    (void)pthread_mutex_lock(&file->lock);
    assert(file->n_changes > 0);
    if (--file->n_changes == 0) {
        file->is_fenced = false;
    }
    (void)pthread_mutex_unlock(&file->lock);
}

void file_fence(struct file *file)
{
    uint64_t size;

    (void)pthread_mutex_lock(&file->lock);
    file->is_fenced = file->n_changes > 0;
    /* The calling thread may be the one that commits `flushing`, so that is
     * only marked. */
    file->flushing.is_fenced = file->is_flushing;
    size = file->active.map.bytes;
    if (size > 0 || file->active.set.valid != 0) {
        file_discarded_locked(file, size, "lock expired");
        file->lost_error = -EIO;
    }
    pending_discard(&file->active);
    file_trim_promise_locked(file);
    (void)pthread_mutex_unlock(&file->lock);
}

bool file_is_fenced(struct file *file)
{
    bool is_fenced;

    (void)pthread_mutex_lock(&file->lock);
    is_fenced = file->is_fenced;
    (void)pthread_mutex_unlock(&file->lock);
    return is_fenced;
}

void file_unlocked(struct file *file)
{
    (void)pthread_mutex_lock(&file->lock);
    if (file->has_failed) {
        file_set_conditional_locked(file);
    }
    (void)pthread_mutex_unlock(&file->lock);
}
