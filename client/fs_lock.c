/* Advisory locks: fcntl(2) and flock(2).
 *
 * The next holder of a lock, on any client, must see what was written under it.
 * So all files are committed before a lock passes on (W5), and a client that
 * acquires one invalidates what it has cached of an older version of the file.
 */
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "common/container.h"

#include "client/fs_impl.h"
#include "client/inode/inode_pages.h"

/* Where the result of fs_setlk() goes. */
struct completion {
    fs_done_cb *done;
    void *context;
};

/* A request that waits for a lock. */
struct waiter {
    struct file_lock_wait wait;
    struct fs_caller caller;
    struct fs_file *handle; /* borrowed */
    fs_done_cb *done;
};

static uint32_t encode_type(int type)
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

static Gabion__LockFile encode(const struct fs_file *handle,
                               const struct fs_lock *lock)
{
    Gabion__LockFile wire = GABION__LOCK_FILE__INIT;

    wire.ino = inode_number(handle->inode);
    wire.owner = lock->owner;
    wire.type = encode_type(lock->type);
    wire.pid = (uint32_t)lock->pid;
    wire.whole = lock->is_flock;
    if (lock->is_flock) {
        wire.first = wire.type != FILE_LOCK_NONE ? FS_APPEND_BYTE + 1 : 0;
        wire.last = INT64_MAX;
    } else {
        wire.first = lock->start;
        wire.last =
            lock->length > 0 ? lock->start + lock->length - 1 : INT64_MAX;
    }
    return wire;
}

/* The result of a request for which file_locks_set() has returned `rc`. */
static int admit(struct fs_file *handle, const Gabion__LockFile *lock, int rc)
{
    return rc == 0 && fs_wal_is_presence(handle, lock)
               ? fs_wal_admit(handle, lock)
               : rc;
}

static void report_granted(const void *argument)
{
    const struct completion *completion = argument;

    completion->done(completion->context, 0);
}

/* Report the result `rc` and `view` of file_locks_set(), once mappings show the
 * current data. A leased lock comes without attributes, and does not keep other
 * clients from writing. */
static void complete(const struct fs_file *handle,
                     const Gabion__LockFile *lock,
                     int rc,
                     const struct file_lock_grant *view,
                     struct completion completion)
{
    struct inode *inode = handle->inode;
    Gabion__Attr attr;

    if (rc != 0 || (view->attr.ino == 0 && lock->type == FILE_LOCK_NONE)) {
        completion.done(completion.context, rc);
        return;
    }
    if (view->attr.ino != 0) {
        fs_attr_update(inode, view->request_stamp, &view->attr, &attr);
        (void)inode_pages_check(inode, view->attr.data_version);
    } else if (inode_pages_are_cached(inode) &&
               inode_cover(inode) != INODE_COVERED) {
        /* After an error all pages go, and the next access reports it. */
        rc = fs_attr_get(handle->client, inode, &attr);
        (void)inode_pages_check(inode,
                                rc == 0 ? attr.data_version : UINT64_MAX);
    }
    inode_pages_sync(inode, report_granted, &completion, sizeof completion);
}

/* ----------------------------------------------------------------- waiting */

/* The thread stays bound, so an interrupt also ends its RPCs for this wait. */
bool fs_wait_is_cancelled(const void *context, bool is_over)
{
    const struct fs_caller *caller = context;
    const struct client *client = caller->client;

    if (caller->bind_thread != NULL) {
        caller->bind_thread(is_over ? NULL : caller->context);
    }
    return !is_over && client->is_interrupted != NULL &&
           client->is_interrupted();
}

static bool is_wait_cancelled(struct file_lock_wait *wait)
{
    return fs_wait_is_cancelled(
        &CONTAINER_OF(wait, struct waiter, wait)->caller, false);
}

static void wait_done(struct file_lock_wait *wait,
                      int rc,
                      const struct file_lock_grant *view)
{
    struct waiter *waiter = CONTAINER_OF(wait, struct waiter, wait);

    rc = admit(waiter->handle, &wait->lock, rc);
    (void)fs_wait_is_cancelled(&waiter->caller, true);
    complete(waiter->handle, &wait->lock, rc, view,
             (struct completion){ waiter->done, waiter->caller.context });
    free(waiter);
}

/* Leave the request to the thread that retries locks. */
static void start_wait(const struct fs_caller *caller,
                       struct fs_file *handle,
                       const Gabion__LockFile *lock,
                       fs_done_cb *done)
{
    struct waiter *waiter = calloc(1, sizeof *waiter);

    if (waiter == NULL) {
        done(caller->context, -ENOLCK);
        return;
    }
    waiter->wait.lock = *lock;
    waiter->wait.holder = &handle->locks;
    waiter->wait.is_cancelled = is_wait_cancelled;
    waiter->wait.done = wait_done;
    waiter->caller = *caller;
    waiter->handle = handle;
    waiter->done = done;
    file_locks_wait(handle->client->locks, &waiter->wait);
}

/* ------------------------------------------------------------ set and test */

/* Flush if the request releases or downgrades a lock that the shard has. Only
 * the locked file's own errors keep the lock (W4). */
static int hand_over(const struct fs_file *handle, const Gabion__LockFile *lock)
{
    struct client *client = handle->client;
    int rc;

    if (lock->type == FILE_LOCK_EXCLUSIVE ||
        !file_locks_has(client->locks, lock->ino, lock->owner, lock->whole)) {
        return 0;
    }
    rc = file_flush_keep_errors(handle->file);
    return rc != 0 ? rc : file_store_hand_over(client->files, 0);
}

/* A program that syncs a file under a lock ends a transaction with the unlock.
 * Its last step may be a promise: SQLite commits by removing its journal. That
 * must survive this mount even if the lock is leased, and does not pass on. */
static int end_transaction(struct fs_file *handle, const Gabion__LockFile *lock)
{
    int rc = 0;

    if (lock->type != FILE_LOCK_EXCLUSIVE &&
        atomic_exchange(&handle->was_synced, false)) {
        rc = leases_keep_promises(handle->client->leases);
    }
    if (rc != 0) {
        handle->was_synced = true;
    }
    return rc;
}

/* A flock(2) conversion that cannot be granted releases the old lock. Otherwise
 * two holders of a shared lock that both upgrade it would deadlock. */
static void release_old_flock(struct fs_file *handle,
                              const Gabion__LockFile *lock)
{
    Gabion__LockFile none = *lock;
    struct file_lock_grant unused;
    int rc;

    none.type = FILE_LOCK_NONE;
    none.first = 0;
    rc = hand_over(handle, &none);
    if (rc == 0) {
        rc = file_locks_set(handle->client->locks, &none, &handle->locks,
                            &unused);
    }
    (void)rc; /* it is released at the latest when the file is closed */
}

static int try_lock(struct fs_file *handle,
                    const Gabion__LockFile *lock,
                    struct file_lock_grant *ret_view)
{
    struct file_locks *locks = handle->client->locks;
    int rc = fs_wal_check_lock(handle, lock);

    if (rc == 0) {
        rc = end_transaction(handle, lock);
    }
    if (rc == 0) {
        rc = file_locks_set_leased(locks, lock, &handle->locks, NULL);
    }
    if (rc != -EREMOTE) {
        return rc;
    }
    rc = hand_over(handle, lock);
    if (rc == 0) {
        rc = file_locks_set(locks, lock, &handle->locks, ret_view);
    }
    return admit(handle, lock, rc);
}

void fs_setlk(const struct fs_caller *caller,
              struct fs_file *file,
              const struct fs_lock *lock,
              bool may_wait,
              fs_done_cb *done)
{
    const Gabion__LockFile wire = encode(file, lock);
    struct file_lock_grant view = { .attr.ino = 0 };
    _Atomic int64_t *closing_ms =
        &file->client->closing_ms[wire.ino % (sizeof file->client->closing_ms /
                                              sizeof *closing_ms)];
    int64_t until_ms = atomic_load(closing_ms);
    int rc = try_lock(file, &wire, &view);

    /* close(2) returns before the release that ends a flock, which this request
     * can thus overtake. */
    if (rc == -EBUSY && lock->is_flock && !may_wait && until_ms != 0) {
        while (atomic_load(closing_ms) != 0 && clock_mono_ms() < until_ms) {
            (void)nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, NULL);
        }
        (void)atomic_compare_exchange_strong(closing_ms, &until_ms, 0);
        rc = try_lock(file, &wire, &view);
    }
    if (lock->is_flock && (rc == 0 || may_wait)) {
        atomic_store(&file->closing_ms, closing_ms);
    }

    if (rc == -EBUSY && lock->is_flock) {
        release_old_flock(file, &wire);
    }
    if (rc == -EBUSY && may_wait) {
        start_wait(caller, file, &wire, done);
    } else {
        complete(file, &wire, rc, &view,
                 (struct completion){ done, caller->context });
    }
}

int fs_getlk(struct fs_file *file,
             const struct fs_lock *lock,
             struct fs_lock *ret_conflict)
{
    static const int types[] = { [FILE_LOCK_NONE] = F_UNLCK,
                                 [FILE_LOCK_SHARED] = F_RDLCK,
                                 [FILE_LOCK_EXCLUSIVE] = F_WRLCK };
    const Gabion__LockFile wire = encode(file, lock);
    Gabion__LockFile found;
    int rc = file_locks_find(file->client->locks, &wire, &found, NULL);

    if (rc == 0 && fs_wal_is_presence(file, &wire)) {
        rc = fs_wal_check_holder(file, &found);
    }
    if (rc != 0) {
        return rc;
    }
    *ret_conflict = (struct fs_lock){
        .type = types[found.type],
        .is_flock = lock->is_flock,
        .owner = found.owner,
        .start = found.first,
        .length = found.last < INT64_MAX ? found.last - found.first + 1 : 0,
        .pid = (pid_t)found.pid,
    };
    return 0;
}
