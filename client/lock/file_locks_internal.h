/* What the files of client/lock/file_locks.h share; nobody else includes it.
 * Functions with "_locked" in their names are called with the lock of struct
 * file_locks held; where they ask a shard, they release it meanwhile. */
#pragma once

#include <pthread.h>

#include "client/lock/file_locks.h"
#include "client/lock/lock_ranges.h"

#define FILE_LOCKS_BUCKETS 256u

/* Locks of one kind that an owner may have at the shard, by one holder. */
struct held {
    struct held *next; /* in the bucket */
    uint64_t ino;
    uint64_t owner;
    bool whole;
    struct file_lock_holder *holder; /* borrowed; NULL: it is gone */
    unsigned n_trying;               /* ops for them that are under way */
    bool is_held;                    /* the shard may have some */
    bool is_giving;                  /* being given back */
    int64_t due_ms;                  /* holder gone: the next try to do so */
};

/* A file whose locks this mount has leased, or is about to. */
struct own_file {
    struct own_file *next; /* in the bucket */
    uint64_t ino;
    struct lock_range *ranges; /* owned: who has locked what */
    bool is_changing; /* the lease is being taken or given back: all wait */
};

struct file_locks {
    struct file_locks_config config;
    pthread_t keeper;
    pthread_mutex_t lock;   /* guards all below */
    pthread_cond_t changed; /* somebody waits, something was given back, stop */
    struct held *buckets[FILE_LOCKS_BUCKETS]; /* owned, by inode */
    struct own_file *own[FILE_LOCKS_BUCKETS]; /* owned, by inode */
    size_t n_own;
    size_t n_owed;                /* of `buckets`: held by nobody */
    struct file_lock_wait *waits; /* in the order of their coming */
    struct lost_lock *lost;       /* owned: see lost_locks.c */
    size_t n_lost;                /* atomic: entries of `lost` */
    bool is_stopped;              /* the keeper ends */
};

/* lost_locks.c ---------------------------------------------------------------
 */

/* The file of the inode, counted, or NULL. */
struct file *file_locks_find_file(const struct file_locks *locks, uint64_t ino);

/* The holder's lock has expired: fence the file. */
void lost_locks_add_locked(struct file_locks *locks,
                           const Gabion__LockFile *lock,
                           struct file_lock_holder *holder);

/* Forget the lost locks of the file that a close releases: all of `holder`, or
 * if that is NULL, the fcntl(2) locks of `owner`. */
void lost_locks_close_locked(struct file_locks *locks,
                             uint64_t ino,
                             uint64_t owner,
                             const struct file_lock_holder *holder);

void lost_locks_free(struct file_locks *locks);

/* held_locks.c ---------------------------------------------------------------
 */

/* Have the shard set a lock. Errors: see file_locks_set() */
MUST_CHECK int held_submit(struct file_locks *locks,
                           const Gabion__LockFile *lock,
                           struct file_lock_view *ret_view);

/* The entries of this inode, and of others. */
struct held **held_bucket(struct file_locks *locks, uint64_t ino);
bool held_is_of(const struct held *held,
                uint64_t ino,
                uint64_t owner,
                bool whole);

/* Free the entries in the bucket of the inode that stand for nothing any more.
 */
void held_tidy_locked(struct file_locks *locks, uint64_t ino);

/* The entry for this lock, made if there is none. NULL: out of memory */
struct held *held_get_locked(struct file_locks *locks,
                             const Gabion__LockFile *lock,
                             struct file_lock_holder *holder);

/* Mark all entries of the owner: being given back, or what came of it. */
void held_mark_locked(struct file_locks *locks,
                      const Gabion__LockFile *lock,
                      bool is_giving,
                      int rc);

/* The owner gives back all locks of this kind. What the shard cannot be told
 * now stays held. */
void held_give_locked(struct file_locks *locks,
                      uint64_t ino,
                      uint64_t owner,
                      bool whole);

/* Nobody holds the entry any more. */
void held_settle_locked(struct file_locks *locks, struct held *held);

/* Whether anybody here may have a lock of the file at the shard. */
bool held_any_locked(const struct file_locks *locks, uint64_t ino);

/* The lock is at the shard. Errors: -ENOMEM */
MUST_CHECK int held_note_locked(struct file_locks *locks,
                                const Gabion__LockFile *lock,
                                struct file_lock_holder *holder);

/* Have no lock of the file at the shard. Errors: -EAGAIN it could not be told
 */
MUST_CHECK int held_give_file_locked(struct file_locks *locks, uint64_t ino);

/* lock_keeper.c --------------------------------------------------------------
 */

/* The thread; its argument is the struct file_locks. */
void *lock_keeper_run(void *context);

/* A little while, or until something has changed. */
void lock_keeper_pause_locked(struct file_locks *locks);

/* Those who wait for the file may try at once. */
void lock_keeper_wake_locked(struct file_locks *locks, uint64_t ino);

/* own_locks.c ----------------------------------------------------------------
 */

/* The file if its locks are leased, once nothing is changing about that; else
 * NULL. */
struct own_file *own_locks_find_locked(struct file_locks *locks, uint64_t ino);

/* Lease the locks of the file, if that is possible and worth it. `ret_view` is
 * filled in on success. */
bool own_locks_take(struct file_locks *locks,
                    uint64_t ino,
                    struct file_lock_view *ret_view);

/* The file has been closed by the last who had it open: give the lease back. */
void own_locks_give_locked(struct file_locks *locks, struct own_file *file);

/* The session is lost. */
void own_locks_lose_locked(struct file_locks *locks);

void own_locks_free(struct file_locks *locks);
