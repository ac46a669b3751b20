/* The locks that programs of this mount have on files, by fcntl(2) and
 * flock(2).
 *
 * The file's shard grants locks and keeps them, unless this mount is alone with
 * the file and has leased its locks (own_locks.c). Here is known which ones
 * there are, so that a close gives them back, and who waits: a thread of its
 * own (the keeper) tries for those, and gives back what a shard could not be
 * told of.
 *
 * Locks end with the session. Whoever had one learns it by
 * file_locks_check(): others may have changed the file since, so he must not
 * go on as if nothing had happened. Thread-safe. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"

#include "client/file/file.h"
#include "client/inode/inode.h"
#include "client/lease/leases.h"
#include "client/meta/meta_client.h"
#include "client/meta/session.h"

#define FILE_LOCK_NONE      0u
#define FILE_LOCK_SHARED    1u
#define FILE_LOCK_EXCLUSIVE 2u

struct file_locks;

/* All borrowed for the life of the locks. */
struct file_locks_config {
    struct meta_client *meta;
    struct session *session;
    struct leases *leases;    /* NULL: every lock is the shard's business */
    struct file_store *files; /* to be fenced; may be NULL */
    struct inode_table *inodes;
};

/* Errors: -ENOMEM, -EAGAIN no thread */
MUST_CHECK int file_locks_new(const struct file_locks_config *config,
                              struct file_locks **ret_locks);

/* End the keeper and all waits; no new one may begin. Nothing is asked of the
 * session any more, unless by a caller. */
void file_locks_stop(struct file_locks *locks); /* NULL is allowed */
void file_locks_free(struct file_locks *locks); /* NULL is allowed */

/* An open file by which locks are taken; zeroed by its owner. */
struct file_lock_holder {
    bool has_locks; /* private; atomic, as the next */
    bool is_lost;
    /* Atomic. While it is set, the loss of the holder's locks does not fence
     * the file. The owner clears it, then tests is_lost. */
    bool is_idle;
};

/* What a file was like when a lock on it was taken. */
struct file_lock_view {
    uint64_t session;  /* that has the lock */
    inode_stamp asked; /* see inode_attr_answer() */
    Gabion__Attr attr;
};

/* Take, change or give back (FILE_LOCK_NONE) a lock, without waiting for
 * others. `ret_view` tells of the file when others may have had locks of it
 * since this mount had the last one; else its inode is 0. Errors: -EBUSY
 * another owner's lock is in the way; -ENOLCK; those of session_submit() */
MUST_CHECK int file_locks_set(struct file_locks *locks,
                              const Gabion__LockFile *lock,
                              struct file_lock_holder *holder,
                              struct file_lock_view *ret_view);

/* The same if this mount has leased the locks of the file: no other one will
 * have one of it before it sees all that was written here. Errors also:
 * -EREMOTE it has not; nothing has been done */
MUST_CHECK int file_locks_set_own(struct file_locks *locks,
                                  const Gabion__LockFile *lock,
                                  struct file_lock_holder *holder);

/* Which lock is in the way of this one: `ret_found->type` is FILE_LOCK_NONE
 * when none is; `pid` and `owner` are 0 for processes of other mounts. Errors:
 * see meta_client.h */
MUST_CHECK int file_locks_find(struct file_locks *locks,
                               const Gabion__LockFile *lock,
                               Gabion__LockFile *ret_found);

/* Somebody who waits for a lock. */
struct file_lock_wait {
    struct file_lock_wait *next; /* private */
    int64_t due_ms;              /* private: the next try */
    int64_t pause_ms;            /* private: before the one after it */
    Gabion__LockFile lock;
    struct file_lock_holder *holder; /* borrowed */
    /* Whether he waits no more; called again and again by the keeper, which
     * then tries for the lock. */
    bool (*is_given_up)(struct file_lock_wait *wait);
    /* The wait is over; the last call. `rc`: as of file_locks_set(), -EINTR
     * after is_given_up() or file_locks_stop(), -EDEADLK if it has closed a
     * circle of waits by fcntl(2) on this mount. */
    void (*done)(struct file_lock_wait *wait,
                 int rc,
                 const struct file_lock_view *view);
};

/* Try for the lock until it is there. `wait` stays with the caller until done()
 * is called, by the keeper. */
void file_locks_wait(struct file_locks *locks, struct file_lock_wait *wait);

/* Whether the owner may have locks of this kind at the file's shard: whoever
 * gets them next, on whatever mount, must see what was written until then. Of
 * leased ones this is seen to when they are recalled. */
bool file_locks_has(struct file_locks *locks,
                    uint64_t ino,
                    uint64_t owner,
                    bool whole);

/* A process closes one of its descriptors of the file, which gives back all its
 * locks by fcntl(2) (POSIX, close()). */
void file_locks_give(struct file_locks *locks, uint64_t ino, uint64_t owner);

/* The holder is about to go. Until file_locks_close() nobody here tries for a
 * lock on the file: a program that has seen the end of another one may rely on
 * its locks being free, but the kernel does not wait for a file's release.
 * Returns whether it may have locks at the shard, as file_locks_has(). */
bool file_locks_begin_close(struct file_locks *locks,
                            uint64_t ino,
                            struct file_lock_holder *holder);

/* The holder is gone, and with it all locks taken by it. `is_last`: nobody else
 * here has the file open. */
void file_locks_close(struct file_locks *locks,
                      uint64_t ino,
                      struct file_lock_holder *holder,
                      bool is_last);

/* leases_config.recalled: another mount wants a lock of the file. Errors: those
 * of session_submit(); -ENOMEM, -EAGAIN */
MUST_CHECK int file_locks_recalled(struct file_locks *locks, uint64_t ino);

/* The session is lost, and with it all locks. */
void file_locks_lose(struct file_locks *locks);

/* Before the holder's program reads or writes: whether it still has the locks
 * that it believes to have. Asks a shard only if none may have heard of this
 * mount for so long that it counts as dead. Errors: -EIO they are lost; those
 * of session_submit() */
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
 * expired since the request was admitted. */
bool file_locks_is_fenced(struct file_locks *locks, const Gabion__Op *op);
