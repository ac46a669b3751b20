/* The fcntl(2) and flock(2) locks held by processes on this mount.
 *
 * The file's shard grants and stores locks, unless this mount is the file's
 * only user and has leased its locks (leased_locks.c). This module tracks held
 * locks, so that a close releases them, and waiting requests. A background
 * worker serves those in the order of their arrival (docs/design/locks.md).
 *
 * Locks end with the session. A holder learns this from file_locks_check(), and
 * must not continue unaware, because other mounts may have changed the file
 * since. Thread-safe. */
#pragma once

#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"

#include "client/file/file.h"
#include "client/inode/inode.h"
#include "client/lease/leases.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

enum : unsigned {
    FILE_LOCK_NONE = 0,
    FILE_LOCK_SHARED = 1,
    FILE_LOCK_EXCLUSIVE = 2,
};

struct file_locks;

/* All borrowed for the life of the locks. */
struct file_locks_config {
    struct meta_client *meta;
    struct session *session;
    struct leases *leases;    /* NULL: the shard handles every lock */
    struct file_store *files; /* to be fenced; may be NULL */
    struct inode_table *inodes;
    struct ledger *ledger; /* may be NULL */
};

/* Errors: -ENOMEM, -EAGAIN no thread */
MUST_CHECK int file_locks_new(const struct file_locks_config *config,
                              struct file_locks **ret_locks);

/* Stop the worker and end all waits; no new wait may begin. Afterwards only
 * direct calls use the session. */
void file_locks_stop(struct file_locks *locks); /* NULL is allowed */
void file_locks_free(struct file_locks *locks); /* NULL is allowed */

/* An open file through which locks are taken. Its owner zeroes it. */
struct file_lock_holder {
    _Atomic bool has_locks RECOVERED; /* private */
    _Atomic bool is_lost RECOVERED;
    /* While it is set, the loss of the holder's locks does not fence
     * the file. The owner clears it, then tests is_lost. */
    _Atomic bool is_idle REBUILT;
    uint64_t handle; /* the number of its open file in the ledger */
};

/* The state of a file when a lock on it was granted. */
struct file_lock_grant {
    uint64_t session TRANSIENT;          /* that holds the lock */
    inode_stamp request_stamp TRANSIENT; /* see inode_cache_attr() */
    Gabion__Attr attr TRANSIENT;
};

/* Acquire, change or release (FILE_LOCK_NONE) a lock, without waiting for other
 * owners. `ret_view` describes the file if other mounts may have locked it
 * since this mount last did; otherwise its inode number is 0.
 * Errors: -EBUSY another owner holds a conflicting lock; -ENOLCK; those of
 *         session_submit() */
MUST_CHECK int file_locks_set(struct file_locks *locks,
                              const Gabion__LockFile *lock,
                              struct file_lock_holder *holder,
                              struct file_lock_grant *ret_view);

/* As file_locks_set(), but only if this mount has leased the file's locks. No
 * other mount then gets a lock before it can see everything written here.
 * Additional error: -ERR_NEEDS_SHARD nothing was done, also if there is a view
 * to return and `ret_view` is NULL; call file_locks_set() */
MUST_CHECK int file_locks_set_leased(struct file_locks *locks,
                                     const Gabion__LockFile *lock,
                                     struct file_lock_holder *holder,
                                     struct file_lock_grant *ret_view);

/* Find a lock that conflicts with `lock`. `ret_found->type` is FILE_LOCK_NONE
 * if there is none. `pid` and `owner` are 0 for processes on other mounts.
 * `*ret_is_watched`, unless NULL: see FindLockReply; the waits for leased locks
 * are always woken. Errors: see meta_client.h */
MUST_CHECK int file_locks_find(struct file_locks *locks,
                               const Gabion__LockFile *lock,
                               Gabion__LockFile *ret_found,
                               bool *ret_is_watched);

/* A blocked lock request. */
struct file_lock_wait {
    TAILQ_ENTRY(file_lock_wait) link; /* private */
    int64_t due_ms TRANSIENT;         /* private: time of the next attempt */
    int64_t pause_ms TRANSIENT;       /* private: backoff after that attempt */
    /* Private: of the shared lease that wakes it, or 0. */
    inode_stamp watched TRANSIENT;
    bool is_queued TRANSIENT; /* private: the shard may have a place for it */
    Gabion__LockFile lock TRANSIENT;
    struct file_lock_holder *holder TRANSIENT; /* borrowed */
    /* Whether the request has been cancelled. The worker calls this repeatedly,
     * before it retries the lock. */
    bool (*is_cancelled)(struct file_lock_wait *wait);
    /* The final callback, when the wait ends. `rc` is a result of
     * file_locks_set(), -EINTR after is_cancelled() or file_locks_stop(), or
     * -EDEADLK if the request completes a cycle of fcntl(2) waits on this
     * mount. */
    void (*done)(struct file_lock_wait *wait,
                 int rc,
                 const struct file_lock_grant *view);
};

/* Wait for the lock in the background. The caller owns `wait`,
 * which must stay valid until the worker calls done(). */
void file_locks_wait(struct file_locks *locks, struct file_lock_wait *wait);

/* As file_locks_set(), but sleep while the lock is busy. `is_cancelled` runs on
 * the worker, and for the last time with `is_over`. Additional errors: those of
 * file_lock_wait.done */
MUST_CHECK int file_locks_acquire(struct file_locks *locks,
                                  const Gabion__LockFile *lock,
                                  struct file_lock_holder *holder,
                                  bool (*is_cancelled)(const void *context,
                                                       bool is_over),
                                  const void *context,
                                  struct file_lock_grant *ret_view);

/* Whether the owner may hold locks at the file's shard: flock(2) locks if
 * `whole`, otherwise fcntl(2) locks. The next holder, on any mount, must see
 * everything written before their release. For leased locks, the recall ensures
 * this. */
bool file_locks_has(struct file_locks *locks,
                    uint64_t ino,
                    uint64_t owner,
                    bool whole);

/* Release all the owner's fcntl(2) locks on the file, as POSIX requires when a
 * process closes any of its descriptors for that file. */
void file_locks_release_owner(struct file_locks *locks,
                              uint64_t ino,
                              uint64_t owner);

/* Begin closing the holder. Until file_locks_close(), no lock attempt on the
 * file is made on this mount. A process that has seen another one exit may
 * expect its locks to be free, but the kernel does not wait for a file's
 * RELEASE. Returns whether the holder may have locks at the shard, as
 * file_locks_has() does. */
bool file_locks_begin_close(struct file_locks *locks,
                            uint64_t ino,
                            struct file_lock_holder *holder);

/* Finish closing the holder, and release all locks taken through it. `is_last`:
 * the file has no other open handle on this mount. */
void file_locks_close(struct file_locks *locks,
                      uint64_t ino,
                      struct file_lock_holder *holder,
                      bool is_last);

/* The leases_config.recalled callback: another mount requests a lock on the
 * file. Errors: those of session_submit(); -ENOMEM, -EAGAIN */
MUST_CHECK int file_locks_recalled(struct file_locks *locks, uint64_t ino);

/* Whether any process may hold a lock. */
bool file_locks_any_held(struct file_locks *locks);

/* The shards have dropped the waiting requests, which must queue again. */
void file_locks_requeue(struct file_locks *locks);

/* Mark all locks as lost because the session is lost. */
void file_locks_session_lost(struct file_locks *locks);

/* Check, before a read or write, that the holder still has its locks. Makes an
 * RPC only if the session may have expired. Errors: -EIO the locks are lost;
 * those of session_submit() */
MUST_CHECK int file_locks_check(struct file_locks *locks,
                                uint64_t ino,
                                const struct file_lock_holder *holder);

/* Before a request changes the file: whether a lost lock fences it. `holder` is
 * the request's descriptor, or NULL. `is_writeback`: the request writes dirty
 * pages, which may belong to any descriptor. Makes no RPC, but may wait briefly
 * for a close. Errors: -EIO */
MUST_CHECK int file_locks_check_change(struct file_locks *locks,
                                       uint64_t ino,
                                       const struct file_lock_holder *holder,
                                       bool is_writeback);

/* session_config.is_fenced: whether the op changes a file whose lock has
 * expired since the request was admitted, or the journal of such a file. */
bool file_locks_is_fenced(struct file_locks *locks, const Gabion__Op *op);

/* The locks that SQLite takes on the index of a write-ahead log, the file
 * NAME-shm (UNIX_SHM_BASE and UNIX_SHM_DMS in its os_unix.c). Transactions lock
 * the bytes from the first to just before the second. Each process locks the
 * second for as long as it uses the index. */
constexpr unsigned WAL_TRANSACTION_BYTE = 120;
constexpr unsigned WAL_PRESENCE_BYTE = 128;

/* Each process that uses an LMDB database locks this byte of its lock file
 * (mdb_env_excl_lock() in mdb.c). */
constexpr unsigned LMDB_PRESENCE_BYTE = 0;

/* Record that the owner of `lock`, which covers the presence byte and has been
 * granted, is *admitted*: no other mount uses the database. */
void file_locks_admit(struct file_locks *locks, const Gabion__LockFile *lock);

/* Whether an admitted owner on this mount still holds its lock. */
bool file_locks_has_admitted(struct file_locks *locks, uint64_t ino);
