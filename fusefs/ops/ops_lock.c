/* Locks that programs agree on: fcntl(2) and flock(2).
 *
 * What is written under a lock must be seen by who has it next, on any mount:
 * the bytes are committed before a lock is given back, and who gets one forgets
 * what the kernel has cached of an older version of the file. If they cannot be
 * committed, who unlocks is told why (-EIO, -ENOSPC, -ETIMEDOUT, ... as by
 * close(2)) and still has the lock. A close tells it, too, but ends the lock.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>

#include "fusefs/ops/ops.h"

#include "client/inode/inode_pages.h"

/* A request that waits for a lock. */
struct waiter {
    struct file_lock_wait wait;
    fuse_req_t req;
    struct inode *inode; /* borrowed: its handle is open as long */
};

static uint32_t type_of_flock(int type)
{
    switch (type) {
    case F_RDLCK:
        return FILE_LOCK_SHARED;
    case F_WRLCK:
        return FILE_LOCK_EXCLUSIVE;
    default:
        return FILE_LOCK_NONE;
    }
}

static int flock_of_type(uint32_t type)
{
    static const int types[] = { [FILE_LOCK_NONE] = F_UNLCK,
                                 [FILE_LOCK_SHARED] = F_RDLCK,
                                 [FILE_LOCK_EXCLUSIVE] = F_WRLCK };

    return types[type];
}

/* The lock as the kernel gives it: `l_len` 0 reaches to the end of all files.
 */
static Gabion__LockFile decode(const struct fuse_file_info *fi,
                               const struct flock *flock)
{
    Gabion__LockFile lock = GABION__LOCK_FILE__INIT;

    lock.ino = inode_number(ops_handle(fi)->inode);
    lock.owner = fi->lock_owner;
    lock.type = type_of_flock(flock->l_type);
    lock.first = (uint64_t)flock->l_start;
    lock.last =
        flock->l_len > 0 ? lock.first + (uint64_t)flock->l_len - 1 : INT64_MAX;
    lock.pid = (uint32_t)flock->l_pid;
    return lock;
}

static void reply_locked(const void *req)
{
    ops_reply_error(*(const fuse_req_t *)req, 0);
}

/* Reply to who set a lock; `view` is as of file_locks_set(). */
static void reply_lock(fuse_req_t req,
                       struct inode *inode,
                       int rc,
                       const struct file_lock_view *view)
{
    Gabion__Attr attr;

    if (rc == -EBUSY) {
        (void)fuse_reply_err(ops_end(req), EAGAIN);
    } else if (rc == 0 && view->attr.ino != 0) {
        ops_learn(inode, view->asked, &view->attr, &attr);
        (void)inode_pages_check(inode, view->attr.data_version);
        (void)ops_end(req);
        inode_pages_sync(inode, reply_locked, &req, sizeof(fuse_req_t));
    } else {
        ops_reply_error(req, rc);
    }
}

/* file_lock_wait.is_given_up: what the keeper asks of shards for this request
 * ends with it, too. */
static bool is_given_up(struct file_lock_wait *wait)
{
    (void)ops_begin_lock_wait(((struct waiter *)wait)->req);
    return ops_is_interrupted();
}

static void wait_done(struct file_lock_wait *wait,
                      int rc,
                      const struct file_lock_view *view)
{
    struct waiter *waiter = (struct waiter *)wait;

    reply_lock(waiter->req, waiter->inode, rc, view);
    free(waiter);
}

/* Leave the request to the keeper. */
static void wait_for(fuse_req_t req,
                     struct handle *handle,
                     const Gabion__LockFile *lock)
{
    struct client *client = ops_context(req)->client;
    struct waiter *waiter = calloc(1, sizeof *waiter);

    if (waiter == NULL) {
        ops_reply_error(req, -ENOLCK);
        return;
    }
    waiter->wait.lock = *lock;
    waiter->wait.holder = &handle->locks;
    waiter->wait.is_given_up = is_given_up;
    waiter->wait.done = wait_done;
    waiter->req = ops_end(req);
    waiter->inode = handle->inode;
    file_locks_wait(client->locks, &waiter->wait);
}

/* Who wants another type of lock by flock(2) than he has, and cannot have it,
 * loses the one he has: two who both wait for an exclusive one would wait for
 * ever. */
static void drop_old(struct client *client,
                     struct handle *handle,
                     const Gabion__LockFile *lock)
{
    Gabion__LockFile none = *lock;
    struct file_lock_view unused;
    int rc;

    none.type = FILE_LOCK_NONE;
    none.first = 0;
    rc = file_locks_set(client->locks, &none, &handle->locks, &unused);
    (void)rc; /* given back at the latest when the file is closed */
}

/* Whether others may have, after this, what the owner has locked so far: he
 * gives it back, or shares it. */
static bool lets_others_in(struct client *client, const Gabion__LockFile *lock)
{
    return lock->type != FILE_LOCK_EXCLUSIVE &&
           file_locks_has(client->locks, lock->ino, lock->owner, lock->whole);
}

static void set(fuse_req_t req,
                struct handle *handle,
                const Gabion__LockFile *lock,
                bool may_wait)
{
    struct client *client = may_wait && lock->type != FILE_LOCK_NONE
                                ? ops_begin_lock_wait(req)
                                : ops_begin(req);
    struct file_lock_view view = { .attr.ino = 0 };
    int rc = file_locks_set_own(client->locks, lock, &handle->locks);

    if (rc == -EREMOTE) {
        rc = lets_others_in(client, lock) ? file_show(handle->file) : 0;
        if (rc == 0) {
            rc = file_locks_set(client->locks, lock, &handle->locks, &view);
        }
    }
    if (rc == -EBUSY && lock->whole) {
        drop_old(client, handle, lock);
    }
    if (rc == -EBUSY && may_wait) {
        wait_for(req, handle, lock);
    } else {
        reply_lock(req, handle->inode, rc, &view);
    }
}

void ops_setlk(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               struct flock *flock,
               int sleep)
{
    const Gabion__LockFile lock = decode(fi, flock);

    (void)node;
    set(req, ops_handle(fi), &lock, sleep != 0);
}

void ops_flock(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               int operation)
{
    const struct flock all = { .l_type = F_UNLCK,
                               .l_pid = fuse_req_ctx(req)->pid };
    Gabion__LockFile lock = decode(fi, &all);

    (void)node;
    lock.whole = true;
    if ((operation & LOCK_EX) != 0) {
        lock.type = FILE_LOCK_EXCLUSIVE;
    } else if ((operation & LOCK_SH) != 0) {
        lock.type = FILE_LOCK_SHARED;
    }
    lock.first = lock.type != FILE_LOCK_NONE ? OPS_APPEND_BYTE + 1 : 0;
    set(req, ops_handle(fi), &lock, (operation & LOCK_NB) == 0);
}

void ops_getlk(fuse_req_t req,
               fuse_ino_t node,
               struct fuse_file_info *fi,
               struct flock *flock)
{
    const Gabion__LockFile lock = decode(fi, flock);
    Gabion__LockFile found;
    struct flock reply = { .l_whence = SEEK_SET };
    int rc = file_locks_find(ops_begin(req)->locks, &lock, &found);

    (void)node;
    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    reply.l_type = (short)flock_of_type(found.type);
    reply.l_start = (off_t)found.first;
    reply.l_len =
        found.last < INT64_MAX ? (off_t)(found.last - found.first + 1) : 0;
    reply.l_pid = (pid_t)found.pid;
    (void)fuse_reply_lock(ops_end(req), &reply);
}
