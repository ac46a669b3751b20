/* Advisory locks: fcntl(2) and flock(2).
 *
 * The next holder of a lock, on any client, must see what was written under it.
 * So all files are committed before a lock passes on (W5), and a client that
 * acquires one invalidates what it has cached of an older version of the file,
 * and of the files that the program has mapped. */
#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "common/container.h"

#include "client/fs/fs_impl.h"
#include "client/inode/inode_pages.h"
#include "client/lease/lease_locks.h"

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

_Atomic int64_t *fs_closing_ms(struct client *client, uint64_t ino)
{
    return &client->closing_ms[ino % (sizeof client->closing_ms /
                                      sizeof *client->closing_ms)];
}

/* The result of a request for which file_locks_set() has returned `rc`. */
static int admit(struct fs_file *handle, const Gabion__LockFile *lock, int rc)
{
    return rc == 0 && fs_database_is_presence(handle, lock)
               ? fs_database_admit(handle, lock)
               : rc;
}

/* Report the result `rc` and `view` of file_locks_set(), once mappings show the
 * current data. A leased lock comes without attributes, and does not keep other
 * clients from writing. */
static void complete(const struct fs_caller *caller,
                     struct fs_file *handle,
                     const Gabion__LockFile *lock,
                     int rc,
                     const struct file_lock_grant *view,
                     fs_done_cb *done)
{
    struct client *client = handle->client;
    struct inode *inode = handle->inode;
    int64_t now_ms = clock_mono_ms();
    bool may_have_passed;
    Gabion__Attr attr;

    if (rc == 0) {
        lock_scope_set(&handle->scope, lock,
                       file_store_writer(client->files, caller->pid));
        fs_record_handle(handle, 0);
    }
    if (rc != 0 || (view->attr.ino == 0 && lock->type == FILE_LOCK_NONE)) {
        done(caller->context, rc);
        return;
    }
    if (view->attr.ino != 0) {
        client->refresh_until_ms = now_ms + PAGES_REFRESH_MS;
        fs_attr_update(inode, view->request_stamp, &view->attr, &attr);
        (void)fs_attr_is_in_cache(inode, &view->attr);
    } else {
        fs_cache_check_pages(client, inode);
    }
    (void)fs_cache_lower_size(client, inode, (uint32_t)caller->pid);
    may_have_passed =
        now_ms < client->refresh_until_ms ||
        leases_has_new_file(client->leases, now_ms - PAGES_REFRESH_MS);
    fs_cache_refresh_mapped(client, inode, may_have_passed ? caller->pid : 0,
                            done, caller->context);
}

/* ----------------------------------------------------------------- waiting */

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
    complete(&waiter->caller, waiter->handle, &wait->lock, rc, view,
             waiter->done);
    free(waiter);
}

/* Leave the request to the thread that retries locks. */
static void start_wait(const struct fs_caller *caller,
                       struct fs_file *handle,
                       const Gabion__LockFile *lock,
                       fs_done_cb *done)
{
    struct waiter *waiter = calloc(1, sizeof *waiter);

    if (waiter == nullptr) {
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

/* Secure what was changed under the locks that the request ends. A leased lock
 * can also pass on by expiring, which sends nothing. The changes under a lock
 * file, which is not written itself, are therefore sent at once. */
static int guard_writes(struct fs_file *handle,
                        const Gabion__LockFile *lock,
                        bool must_commit)
{
    struct client *client = handle->client;
    struct file_writer writer;
    bool is_lock_file;
    bool has_promised;
    int rc;

    if (!lock_scope_is_ended_by(&handle->scope, lock, &writer)) {
        return 0;
    }
    is_lock_file = !file_is_written_after(handle->file, writer) &&
                   !inode_info(handle->inode).is_wal_index;
    rc = file_store_guard(client->files, writer, must_commit || is_lock_file,
                          &has_promised);
    has_promised |=
        file_store_writer(client->files, 0).promise > writer.promise;
    return rc == 0 && is_lock_file && has_promised
               ? leases_keep_promises(client->leases)
               : rc;
}

int fs_lock_before_close(struct fs_file *handle,
                         const uint64_t *owner,
                         bool passes_on)
{
    const struct fs_lock all = { .type = F_UNLCK,
                                 .owner = owner != nullptr ? *owner : 0 };
    const Gabion__LockFile wire = encode(handle, &all);
    int rc =
        guard_writes(handle, owner != nullptr ? &wire : nullptr, passes_on);

    lock_scope_set(&handle->scope, &wire, (struct file_writer){ 0 });
    return rc;
}

/* Flush if the request releases or downgrades a lock that the shard has. Only
 * the locked file and the program's own writes can keep the lock (W4). */
static int hand_over(struct fs_file *handle, const Gabion__LockFile *lock)
{
    struct client *client = handle->client;
    int rc;

    if (lock->type == FILE_LOCK_EXCLUSIVE ||
        !file_locks_has(client->locks, lock->ino, lock->owner, lock->whole)) {
        return 0;
    }
    rc = file_flush_keep_errors(handle->file);
    rc = rc != 0 ? rc : file_store_hand_over(client->files, 0);
    return rc != 0 ? rc : guard_writes(handle, lock, true);
}

/* A program that syncs a file under a lock ends a transaction with the unlock.
 * Its last step may be a promise: SQLite commits by removing its journal. That
 * must survive this mount even if the lock is leased, and does not pass on. If
 * the lock has expired, the next holder may have undone the transaction. The
 * downgrade with which SQLite ends it then fails. */
static int end_transaction(struct fs_file *handle, const Gabion__LockFile *lock)
{
    int rc;

    if (lock->type == FILE_LOCK_EXCLUSIVE ||
        !atomic_exchange(&handle->was_synced, false)) {
        return 0;
    }
    rc = leases_keep_promises(handle->client->leases);
    if (rc != 0) {
        handle->was_synced = true;
    }
    return rc == 0 && lock->type == FILE_LOCK_SHARED && handle->locks.is_lost
               ? -EIO
               : rc;
}

/* A flock(2) conversion that cannot be granted releases the old lock. Otherwise
 * two holders of a shared lock that both upgrade it would deadlock. */
static void release_old_flock(struct fs_file *handle,
                              const Gabion__LockFile *lock)
{
    Gabion__LockFile none = *lock;
    struct file_lock_grant unused;
    int rc;

    assert(lock->whole);
    none.type = FILE_LOCK_NONE;
    none.first = 0;
    rc = guard_writes(handle, &none, false);
    rc = rc != 0 ? rc : hand_over(handle, &none);
    if (rc == 0) {
        rc = file_locks_set(handle->client->locks, &none, &handle->locks,
                            &unused);
    }
    if (rc == 0) { /* otherwise the close releases it */
        lock_scope_set(&handle->scope, &none, (struct file_writer){ 0 });
    }
}

/* An exclusive lock, or a test for one, usually precedes a write. The lease
 * that the write would take can cover the lock too. */
static void expect_write(const struct fs_file *handle,
                         const Gabion__LockFile *lock)
{
    struct client *client = handle->client;

    if (lock->type == FILE_LOCK_EXCLUSIVE &&
        !file_locks_has(client->locks, lock->ino, lock->owner, lock->whole)) {
        leases_acquire_for_lock(client->leases, lock->ino);
    }
}

static int try_lock(struct fs_file *handle,
                    const Gabion__LockFile *lock,
                    struct file_lock_grant *ret_view)
{
    struct file_locks *locks = handle->client->locks;
    int rc = fs_check_handle(handle);

    if (rc == 0) {
        rc = fs_database_check_lock(handle, lock);
    }
    if (rc == 0) {
        rc = guard_writes(handle, lock, false);
    }
    if (rc == 0) {
        rc = end_transaction(handle, lock);
    }
    if (rc == 0) {
        rc = file_locks_set_leased(locks, lock, &handle->locks, nullptr);
    }
    if (rc != -ERR_NEEDS_SHARD) {
        return rc;
    }
    expect_write(handle, lock);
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
    _Atomic int64_t *closing_ms = fs_closing_ms(file->client, wire.ino);
    int64_t until_ms = atomic_load(closing_ms);
    int rc = try_lock(file, &wire, &view);

    /* close(2) returns before the release that ends a flock, which this request
     * can thus overtake. */
    if (rc == -EBUSY && lock->is_flock && !may_wait && until_ms != 0) {
        while (atomic_load(closing_ms) != 0 && clock_mono_ms() < until_ms) {
            (void)nanosleep(&(struct timespec){ .tv_nsec = 1000000 }, nullptr);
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
        complete(caller, file, &wire, rc, &view, done);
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
    int rc = fs_check_handle(file);

    if (rc == 0 && fs_is_writable(file)) {
        expect_write(file, &wire);
    }
    if (rc == 0) {
        rc = file_locks_find(file->client->locks, &wire, &found, nullptr);
    }
    if (rc == 0 && fs_database_is_presence(file, &wire)) {
        rc = fs_database_check_holder(file, &found);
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
