/* Appending to a file that other clients may append to as well.
 *
 * One client at a time holds the file's *append lock*. That is a flock(2)-style
 * lock of one byte that flock(2) itself never covers. A client that is alone
 * with the file leases it with the other locks, and then needs no RPC for it.
 *
 * The kernel splits a long write(2) into several requests and marks none as the
 * last, but it keeps other writes to the file out meanwhile. So after a request
 * that may continue, the lock is *retained* for the client's next append to
 * that file. A timer releases it if none comes.
 *
 * The kernel sends all requests of an asynchronous direct write (io_uring,
 * Linux AIO) at once, and different threads serve them. An append is stored at
 * the end of the file, not at its offset, so each waits for the one before it.
 */
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "common/clock.h"
#include "common/mix64.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#include "client/fs/fs_impl.h"
#include "client/inode/inode_pages.h"
#include "client/inode/inode_size.h"
#include "client/lock/lock_handover.h"

/* A retained lock is released after this many ticks. Counting ticks instead of
 * reading the clock keeps a pause of the whole process from releasing it. */
constexpr unsigned RETAINED_TICKS = 20;
constexpr int TICK_MS = 50;

/* How long a request waits for an earlier one that no thread has begun yet: if
 * there very likely is one, and if there may be one. */
constexpr int LIKELY_MS = 1000;
constexpr int POSSIBLE_MS = 100;

/* A request that the kernel has filled is at least this large. */
constexpr unsigned FULL_REQUEST_SIZE = 768u << 10;

struct append_lock {
    Gabion__LockFile lock;
    struct file_lock_holder holder;
    struct inode *inode REBUILT; /* held by inode_open() */
    struct file *file REBUILT;   /* borrowed from inode */
    /* While it is retained; guarded by fs_appends.mutex. */
    LIST_ENTRY(append_lock) link;
    const struct fs_file *handle REBUILT; /* that wrote last; only compared */
    bool is_expiring REBUILT;             /* ticks are being counted */
    unsigned n_ticks HINT;
};
LIST_HEAD(append_locks, append_lock);

/* An append in progress, on its thread's stack. */
struct append_request {
    LIST_ENTRY(append_request) link;
    struct inode *inode TRANSIENT; /* borrowed */
    uint64_t offset TRANSIENT;
};

struct fs_appends {
    struct client *client REBUILT; /* borrowed */
    struct worker timer;
    pthread_mutex_t mutex;                              /* guards all below */
    struct append_locks retained SAVED_AS(append_lock); /* owned */
    _Atomic size_t n_retained REBUILT;     /* lets calls skip the mutex */
    _Atomic bool is_releasing TRANSIENT;   /* the timer has unlisted locks */
    _Atomic unsigned n_replying TRANSIENT; /* to writes that retain a lock */
    bool is_ticking REBUILT;               /* the timer will run again */
    pthread_cond_t request_ended;
    LIST_HEAD(, append_request) requests TRANSIENT; /* borrowed */
};

/* --------------------------------------------------------- the append lock */

/* Take the lock, and find the end of the file once no other client can append.
 * Pending writes are committed first, because the commit also returns the
 * attributes. */
static int acquire(const struct fs_caller *caller, struct append_lock *lock)
{
    struct client *client = caller->client;
    struct file_lock_grant view = { .attr.ino = 0 };
    Gabion__Attr unused;
    int rc = file_locks_acquire(client->locks, &lock->lock, &lock->holder,
                                fs_wait_is_cancelled, caller, &view);

    if (rc != 0) {
        return rc;
    }
    if (view.attr.ino == 0) { /* but another client may have truncated it */
        return fs_stale_if_missing(fs_attr_get(client, lock->inode, &unused));
    }
    rc = file_flush(lock->file);
    if (rc == 0) {
        file_meta_revalidate(lock->file, &view.attr);
    }
    return rc;
}

/* Like the kernel's lock owners, this is spread over 64 bits. The time sets it
 * apart from those of an earlier process of the mount. */
static uint64_t new_owner(void)
{
    static _Atomic uint64_t n_owners REBUILT;

    return mix64(mix64((uint64_t)clock_boot_ns()) + n_owners++);
}

/* A lock that is not held yet; release() frees it. Errors: -ENOMEM */
static int new_lock(const struct fs_file *handle, struct append_lock **ret_lock)
{
    struct inode *inode = handle->inode;
    struct append_lock *lock = calloc(1, sizeof *lock);
    int rc = lock != nullptr ? inode_open(inode, &lock->file) : -ENOMEM;

    if (rc != 0) {
        free(lock);
        return rc;
    }
    lock->inode = inode;
    lock->holder.is_idle = true;
    lock->holder.handle = handle->locks.handle;
    gabion__lock_file__init(&lock->lock);
    lock->lock.ino = inode_number(inode);
    lock->lock.owner = new_owner();
    lock->lock.whole = true;
    lock->lock.type = FILE_LOCK_EXCLUSIVE;
    lock->lock.first = FS_APPEND_BYTE;
    lock->lock.last = FS_APPEND_BYTE;
    *ret_lock = lock;
    return 0;
}

/* Unless the lock is leased, the data is committed first, for the next holder.
 * `commit` is file_flush(), or file_flush_keep_errors() if no caller gets the
 * error. */
static int release(struct client *client,
                   struct append_lock *lock,
                   int (*commit)(struct file *file))
{
    int rc;

    assert(lock->holder.is_idle);
    lock->lock.type = FILE_LOCK_NONE;
    rc = file_locks_set_leased(client->locks, &lock->lock, &lock->holder,
                               nullptr);
    if (rc == -ERR_NEEDS_SHARD) {
        rc = commit(lock->file);
    }
    (void)file_locks_begin_close(client->locks, lock->lock.ino, &lock->holder);
    file_locks_close(client->locks, lock->lock.ino, &lock->holder, false);
    inode_close(lock->inode);
    free(lock);
    return rc;
}

/* Continue with the retained lock `*lock`, or acquire one if that is NULL. A
 * lock that has expired with the session is replaced, because no application
 * relies on it. The caller releases `*lock`, unless it is NULL, also after an
 * error. */
static int ensure_lock(const struct fs_caller *caller,
                       const struct fs_file *handle,
                       struct append_lock **lock)
{
    struct client *client = caller->client;

    for (;;) {
        int rc = 0;

        if (*lock == nullptr) {
            rc = new_lock(handle, lock);
            rc = rc != 0 ? rc : acquire(caller, *lock);
        }
        if (rc != 0) {
            return rc;
        }
        rc = file_locks_check(client->locks, (*lock)->lock.ino,
                              &(*lock)->holder);
        if (!(*lock)->holder.is_lost) {
            return rc;
        }
        (void)release(client, *lock, file_flush_keep_errors);
        *lock = nullptr;
    }
}

/* Only a lock that expires during the write fences the file. Earlier appends
 * are treated like any other pending data: see file_store_session_lost(). */
static int write_under_lock(const struct fs_file *handle,
                            struct append_lock *lock,
                            const void *data,
                            size_t size)
{
    struct leased_write write = { .inode = handle->inode,
                                  .bytes = BYTE_SET_ALL };
    int rc = leases_begin_write(handle->client->leases, &write);

    assert(lock->inode == handle->inode);
    assert(lock->lock.type == FILE_LOCK_EXCLUSIVE && lock->holder.is_idle);
    if (rc != 0) {
        return rc;
    }
    rc = fs_check_write_flags(handle, &write, true);
    if (rc == 0) {
        lock->holder.is_idle = false;
        rc = lock->holder.is_lost ? -EIO
                                  : file_write(lock->file, 0, size, data, true);
        lock->holder.is_idle = true;
    }
    leases_end_write(handle->client->leases, &write);
    return rc != 0 ? rc : fs_commit_unleased(handle, &write);
}

/* ---------------------------------------------------------- retained locks */

static void retain(struct fs_appends *appends,
                   struct append_lock *lock,
                   const struct fs_file *handle)
{
    LOCK_GUARD(&appends->mutex);
    lock->handle = handle;
    lock->is_expiring = false;
    lock->n_ticks = 0;
    LIST_INSERT_HEAD(&appends->retained, lock, link);
    appends->n_retained++;
    if (!appends->is_ticking) {
        appends->is_ticking = true;
        worker_wake(&appends->timer);
    }
}

static void remove_locked(struct fs_appends *appends, struct append_lock *lock)
{
    assert(appends->n_retained > 0);
    LIST_REMOVE(lock, link);
    appends->n_retained--;
}

/* Take over the file's retained lock, or return NULL. If `handle` is not NULL,
 * only a lock that was retained through it. */
static struct append_lock *take_retained(struct fs_appends *appends,
                                         const struct inode *inode,
                                         const struct fs_file *handle)
{
    struct append_lock *lock;

    if (appends->n_retained == 0) {
        return nullptr;
    }
    LOCK_GUARD(&appends->mutex);
    LIST_FOREACH (lock, &appends->retained, link) {
        if (lock->inode == inode &&
            (handle == nullptr || lock->handle == handle)) {
            remove_locked(appends, lock);
            return lock;
        }
    }
    return nullptr;
}

/* Count a tick, and release the locks that have expired, or `all` of them.
 * Returns whether any is left. */
static bool expire(struct fs_appends *appends, bool all)
{
    struct append_locks expired = LIST_HEAD_INITIALIZER(expired);
    struct append_lock *lock;
    struct append_lock *next;
    bool has_more;

    (void)pthread_mutex_lock(&appends->mutex);
    for (lock = LIST_FIRST(&appends->retained); lock != nullptr; lock = next) {
        next = LIST_NEXT(lock, link);
        lock->n_ticks += lock->is_expiring && appends->n_replying == 0;
        if (all || lock->n_ticks >= RETAINED_TICKS) {
            remove_locked(appends, lock);
            LIST_INSERT_HEAD(&expired, lock, link);
        }
    }
    has_more = !LIST_EMPTY(&appends->retained);
    assert(has_more == (appends->n_retained > 0) && !(all && has_more));
    appends->is_ticking = has_more;
    appends->is_releasing = !LIST_EMPTY(&expired);
    (void)pthread_mutex_unlock(&appends->mutex);
    for (lock = LIST_FIRST(&expired); lock != nullptr; lock = next) {
        next = LIST_NEXT(lock, link);
        (void)release(appends->client, lock, file_flush_keep_errors);
    }
    appends->is_releasing = false;
    return has_more;
}

static int64_t tick(void *context)
{
    return expire(context, false) ? TICK_MS : WORKER_NO_TIMER;
}

bool fs_append_begin_reply(const struct fs_file *handle)
{
    struct fs_appends *appends = handle->client->appends;
    bool retains = false;

    if (appends->n_retained == 0) {
        return false;
    }
    LOCK_GUARD(&appends->mutex);
    for (struct append_lock *lock = LIST_FIRST(&appends->retained);
         lock != nullptr; lock = LIST_NEXT(lock, link)) {
        lock->is_expiring = lock->is_expiring || lock->handle == handle;
        retains |= lock->handle == handle;
    }
    appends->n_replying += retains;
    return retains;
}

void fs_append_end_reply(struct fs_appends *appends)
{
    assert(appends->n_replying > 0);
    appends->n_replying--;
}

void fs_append_release(const struct fs_file *handle)
{
    struct append_lock *lock =
        take_retained(handle->client->appends, handle->inode, handle);

    if (lock != nullptr) {
        (void)release(handle->client, lock, file_flush_keep_errors);
    }
}

/* ---------------------------------------------------------------- handover */

int fs_append_save(const struct fs_file *handle,
                   struct arena *arena,
                   Gabion__SavedHandle *saved)
{
    struct fs_appends *appends = handle->client->appends;
    struct append_lock *lock;

    LOCK_GUARD(&appends->mutex);
    LIST_FOREACH (lock, &appends->retained, link) {
        if (lock->handle == handle) {
            lock->n_ticks = 0;
            saved->append_owner = lock->lock.owner;
            return file_locks_save(handle->client->locks, lock->lock.ino,
                                   &lock->holder, arena, &saved->append_lock);
        }
    }
    return appends->is_releasing ? -EAGAIN : 0;
}

int fs_append_load(const struct fs_file *handle,
                   const Gabion__SavedHandle *saved)
{
    struct append_lock *lock = nullptr;
    int rc = saved->append_lock != nullptr ? new_lock(handle, &lock) : 0;

    if (lock == nullptr) {
        return rc;
    }
    lock->lock.owner = saved->append_owner;
    retain(handle->client->appends, lock, handle);
    return file_locks_load(handle->client->locks, lock->lock.ino, &lock->holder,
                           saved->append_lock);
}

void fs_appends_resume(struct fs_appends *appends)
{
    struct append_lock *lock;

    LOCK_GUARD(&appends->mutex);
    LIST_FOREACH (lock, &appends->retained, link) {
        lock->is_expiring = true;
    }
}

/* ------------------------------------------------------- order of requests */

static uint64_t cached_size(const struct fs_file *handle)
{
    struct file_attr data = { .size = 0 };
    Gabion__Attr attr;

    if (inode_attr(handle->inode, &attr)) {
        data = fs_data_attr(&attr);
    }
    file_overlay_attr(handle->file, &data);
    return data.size;
}

/* How long to wait for an earlier request. The first request of a write begins
 * where the kernel expects the file to end. That is the end of the previous
 * append or of the file, unless another client has changed the size. */
static int64_t max_wait_ms(const struct fs_file *handle, uint64_t offset)
{
    uint64_t previous_end = inode_info(handle->inode).append_end;
    uint64_t size = offset != previous_end ? cached_size(handle) : offset;

    if (offset > size) {
        return LIKELY_MS;
    }
    return offset < size && offset >= previous_end + FULL_REQUEST_SIZE
               ? POSSIBLE_MS
               : 0;
}

static bool has_earlier_locked(const struct fs_appends *appends,
                               const struct append_request *request)
{
    const struct append_request *other = LIST_FIRST(&appends->requests);

    while (other != nullptr && (other->inode != request->inode ||
                                other->offset >= request->offset)) {
        other = LIST_NEXT(other, link);
    }
    return other != nullptr;
}

/* Wait until the requests before this one are done. */
static void begin_request(const struct fs_file *handle,
                          struct append_request *request)
{
    struct fs_appends *appends = handle->client->appends;
    int64_t wait_ms = max_wait_ms(handle, request->offset);
    int64_t until_ms = wait_ms > 0 ? clock_mono_ms() + wait_ms : 0;

    LOCK_GUARD(&appends->mutex);
    LIST_INSERT_HEAD(&appends->requests, request, link);
    for (;;) {
        if (has_earlier_locked(appends, request)) {
            (void)pthread_cond_wait(&appends->request_ended, &appends->mutex);
        } else if (wait_ms > 0 && clock_mono_ms() < until_ms &&
                   inode_info(request->inode).append_end != request->offset) {
            (void)clock_cond_wait(&appends->request_ended, &appends->mutex,
                                  until_ms);
        } else {
            break;
        }
    }
}

static void end_request(struct fs_appends *appends,
                        struct append_request *request,
                        size_t size)
{
    inode_size_appended(request->inode, request->offset + size);
    LOCK_GUARD(&appends->mutex);
    LIST_REMOVE(request, link);
    (void)pthread_cond_broadcast(&appends->request_ended);
}

/* ------------------------------------------------------- flags of one call */

/* A WRITE has the flags of the descriptor, and not RWF_APPEND or RWF_NOAPPEND
 * (fuse_write_flags()). They show only in its offset, and in the caller's
 * system call, which takes longer to examine than a small write takes. */

static bool is_at_owned_end(const struct fs_file *handle, uint64_t offset)
{
    return inode_info(handle->inode).is_owned && cached_size(handle) == offset;
}

/* The kernel does not begin an append before the end of its own last write. A
 * mistake would overwrite data, so that must also be the end of the file. */
static bool is_before_end(const struct fs_file *handle, uint64_t offset)
{
    uint64_t least = inode_size_kernel_end(handle->inode).least;
    Gabion__Attr attr;

    return offset < least &&
           fs_attr_pending(handle->client, inode_number(handle->inode),
                           &attr) == 0 &&
           attr.size == least;
}

bool fs_append_is_overruled(const struct fs_caller *caller,
                            const struct fs_file *handle,
                            const struct fs_io *io)
{
    bool continues = io->offset > 0 &&
                     io->offset == inode_info(handle->inode).append_end &&
                     io->offset == inode_size_kernel_end(handle->inode).most;

    assert(io->is_append);
    if (io->probe == nullptr || continues ||
        is_at_owned_end(handle, io->offset)) {
        return false;
    }
    switch (io->probe((uint32_t)caller->pid).kind) {
    case SYSTEM_CALL_OVERWRITE:
        return true;
    case SYSTEM_CALL_WRITE:
    case SYSTEM_CALL_APPEND:
        return false;
    default:
        return is_before_end(handle, io->offset);
    }
}

bool fs_append_is_requested(const struct fs_caller *caller,
                            const struct fs_file *handle,
                            const struct fs_io *io)
{
    struct kernel_end end;

    assert(!io->is_append);
    if (io->probe == nullptr || is_at_owned_end(handle, io->offset)) {
        return false;
    }
    end = inode_size_kernel_end(handle->inode);
    return io->offset >= end.least && io->offset <= end.most &&
           io->probe((uint32_t)caller->pid).kind == SYSTEM_CALL_APPEND;
}

/* ----------------------------------------------------------------- appends */

static int append(const struct fs_caller *caller,
                  struct fs_file *handle,
                  const struct fs_io *io,
                  const void *data)
{
    struct fs_appends *appends = handle->client->appends;
    struct append_lock *lock = take_retained(appends, handle->inode, nullptr);
    int release_rc;
    int rc;

    if (lock == nullptr && !io->may_continue &&
        inode_begin_owned(handle->inode)) {
        const struct leased_write write = { .inode = handle->inode,
                                            .bytes = BYTE_SET_ALL,
                                            .cover = WRITE_OWNED };

        leases_note_use(handle->client->leases, inode_number(handle->inode),
                        true);
        rc = file_write(handle->file, 0, io->size, data, true);
        fs_end_owned(handle->inode, handle->file);
        return rc != 0 ? rc : fs_commit_unleased(handle, &write);
    }
    rc = ensure_lock(caller, handle, &lock);
    assert(rc != 0 || lock != nullptr);
    if (lock == nullptr) {
        return rc;
    }
    if (rc == 0) {
        rc = write_under_lock(handle, lock, data, io->size);
    }
    if (rc == 0 && io->may_continue) {
        retain(appends, lock, handle);
        return 0;
    }
    release_rc = release(handle->client, lock, file_flush);
    return rc != 0 ? rc : release_rc;
}

/* Whether the file ends elsewhere than the cache expects after the append. */
static bool has_other_end(const struct fs_file *handle, const struct fs_io *io)
{
    struct file_attr attr = { .size = 0 };

    file_overlay_attr(handle->file, &attr);
    return attr.size != io->offset + io->size;
}

int fs_append_data(const struct fs_caller *caller,
                   struct fs_file *handle,
                   const struct fs_io *io,
                   const void *data)
{
    struct append_request request = { .inode = handle->inode,
                                      .offset = io->offset };
    int rc;

    assert(io->is_append);
    if (!handle->has_cache) { /* only a cache splits writes */
        return append(caller, handle, io, data);
    }
    begin_request(handle, &request);
    rc = append(caller, handle, io, data);
    end_request(handle->client->appends, &request, io->size);
    if (rc == 0 && has_other_end(handle, io)) {
        inode_pages_mark_stale(handle->inode, 0);
    }
    return rc;
}

/* -------------------------------------------------------------- life cycle */

int fs_appends_new(struct client *client, struct fs_appends **ret_appends)
{
    struct fs_appends *appends = calloc(1, sizeof *appends);
    int rc;

    if (appends == nullptr) {
        return -ENOMEM;
    }
    appends->client = client;
    (void)pthread_mutex_init(&appends->mutex, nullptr);
    clock_cond_init(&appends->request_ended);
    rc = worker_start(&appends->timer, "append_timer", tick, appends, 0);
    if (rc != 0) {
        fs_appends_free(appends);
        return rc;
    }
    *ret_appends = appends;
    return 0;
}

void fs_appends_stop(struct fs_appends *appends)
{
    if (appends != nullptr) {
        worker_stop(&appends->timer);
        (void)expire(appends, true);
    }
}

void fs_appends_free(struct fs_appends *appends)
{
    if (appends != nullptr) {
        assert(LIST_EMPTY(&appends->retained) &&
               LIST_EMPTY(&appends->requests));
        (void)pthread_cond_destroy(&appends->request_ended);
        (void)pthread_mutex_destroy(&appends->mutex);
        free(appends);
    }
}
