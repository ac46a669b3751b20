/* Requests for fcntl(2) and flock(2) locks. */
#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>

#include "fusefs/ops/ops.h"

static struct fs_lock decode(const struct fuse_file_info *fi,
                             const struct flock *flock)
{
    return (struct fs_lock){ .type = flock->l_type,
                             .owner = fi->lock_owner,
                             .start = (uint64_t)flock->l_start,
                             .length = (uint64_t)flock->l_len,
                             .pid = flock->l_pid };
}

/* An fs_done_cb. */
static void reply_locked(void *req, int rc)
{
    if (rc == -EBUSY) {
        (void)fuse_reply_err(ops_end(req), EAGAIN);
    } else {
        ops_reply_error(req, rc);
    }
}

/* Nothing changes a snapshot, so all locks in it are granted. */
static void set_lock(fuse_req_t req,
                     fuse_ino_t node,
                     const struct fuse_file_info *fi,
                     const struct fs_lock *lock,
                     bool may_wait)
{
    const struct fs_caller caller = may_wait && lock->type != F_UNLCK
                                        ? ops_begin_lock_wait(req)
                                        : ops_begin_caller(req);

    if (ops_end_in_snapshot(req, node, 0)) {
        return;
    }
    fs_setlk(&caller, ops_handle(fi), lock, may_wait, reply_locked);
    ops_leave();
}

void ops_setlk(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               struct flock *flock,
               int sleep)
{
    const struct fs_lock lock = decode(fi, flock);

    set_lock(req, node, fi, &lock, sleep != 0);
}

void ops_flock(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               int operation)
{
    struct fs_lock lock = { .type = F_UNLCK,
                            .is_flock = true,
                            .owner = fi->lock_owner,
                            .pid = fuse_req_ctx(req)->pid };

    if ((operation & LOCK_EX) != 0) {
        lock.type = F_WRLCK;
    } else if ((operation & LOCK_SH) != 0) {
        lock.type = F_RDLCK;
    }
    set_lock(req, node, fi, &lock, (operation & LOCK_NB) == 0);
}

void ops_getlk(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               struct flock *flock)
{
    const struct fs_lock lock = decode(fi, flock);
    struct fs_lock conflict = { .type = F_UNLCK };
    struct flock reply = { .l_whence = SEEK_SET };
    int rc;

    (void)ops_begin(req);
    rc = ops_is_snapshot(req, node)
             ? 0
             : fs_getlk(ops_handle(fi), &lock, &conflict);
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    reply.l_type = (short)conflict.type;
    reply.l_start = (off_t)conflict.start;
    reply.l_len = (off_t)conflict.length;
    reply.l_pid = conflict.pid;
    (void)fuse_reply_lock(ops_end(req), &reply);
}
