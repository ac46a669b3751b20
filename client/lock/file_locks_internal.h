/* Private to the implementation of client/lock/file_locks.h.
 *
 * Functions with "_locked" in their names are called with the mutex of struct
 * file_locks held. They release it during RPCs. */
#pragma once

#include <pthread.h>

#include "common/hash_table.h"
#include "common/state_machine.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#include "client/lease/lease_locks.h"
#include "client/lock/file_locks.h"
#include "client/lock/lock_ranges.h"

/* The locks of one kind (flock(2) if `whole`, otherwise fcntl(2)) that an owner
 * may hold at the shard through one holder. */
struct held {
    struct hash_link link;
    LIST_ENTRY(held) unreleased_link; /* if it has no holder */
    uint64_t ino SAVED_AS(ino);
    uint64_t owner;
    bool whole;
    struct file_lock_holder *holder REBUILT; /* borrowed; NULL: closed */
    unsigned n_trying TRANSIENT;             /* lock ops in flight */
    bool is_held;                            /* the shard may have such locks */
    bool is_releasing TRANSIENT;             /* being released */
    bool is_for_append;                      /* it guards only its own file */
    bool is_admitted;                        /* see file_locks_admit() */
    int64_t due_ms HINT; /* if closed: next release attempt */
};

enum lock_lease_state {
    LOCKS_CHANGING, /* the lease is being taken or returned: callers wait */
    LOCKS_LEASED,
    LOCKS_DRAINING /* recalled: callers wait once no lock is left */
};

/* A file whose locks are covered or leased, or are about to be leased. */
struct leased_file {
    struct hash_link link;
    uint64_t ino SAVED_AS(ino);
    struct lock_range *ranges SAVED_AS(leased); /* owned: the locked ranges */
    struct file_lock_grant view TRANSIENT; /* attr.ino is 0 after one lock */
    state_id state REBUILT;                /* enum lock_lease_state */
    int64_t used_ms HINT;                  /* clock_mono_ms() */
    bool is_covered REBUILT;               /* until leases_end_lock_cover() */
    bool is_lost TRANSIENT;        /* the session has ended since the grant */
    bool is_registering TRANSIENT; /* its locks, without a recall */
};

/* A file's recent grants by the shard, and recalls. */
struct lock_run {
    uint64_t ino HINT;
    uint64_t length HINT;
    int64_t last_ms HINT;
    bool has_waited HINT; /* the last grant came from the queue */
};

constexpr unsigned LOCK_RUNS = 64;

/* See lost_locks.c. */
struct lost_lock {
    uint64_t ino;
    uint64_t owner;
    bool whole;
    const struct file_lock_holder *holder; /* borrowed */
    bool fences_journal;
};

struct file_locks {
    struct file_locks_config config REBUILT;
    struct worker retrier;
    pthread_mutex_t lock;   /* guards all below */
    pthread_cond_t changed; /* signaled on a release or a lease change */
    struct hash_table held SAVED_AS(held);  /* owned: struct held, by inode */
    struct hash_table own SAVED_AS(leased); /* owned: leased_file, by inode */
    LIST_HEAD(, held) unreleased REBUILT;   /* those of `held` with no holder */
    TAILQ_HEAD(, file_lock_wait) waits TRANSIENT; /* in order of arrival */
    /* Owned by the worker: places to give up. */
    Gabion__LockFile *abandoned SAVED_AS(place);
    _Atomic size_t n_abandoned REBUILT;
    int64_t trim_due_ms HINT;             /* of leased_locks_trim_locked() */
    struct lock_run runs[LOCK_RUNS] HINT; /* by hash of the inode */
    struct lost_lock *lost;               /* owned array: see lost_locks.c */
    _Atomic size_t n_lost;
};

/* lost_locks.c ---------------------------------------------------------------
 */

/* Get a reference to the inode's file, or return NULL. */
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

/* A program has made this request. An unlock of the whole file ends its
 * transaction. */
void lost_locks_unlock_locked(struct file_locks *locks,
                              const Gabion__LockFile *lock);

/* held_locks.c ---------------------------------------------------------------
 */

/* Submit a lock op to the shard. A lock that `is_granted` under this mount's
 * lease is accepted by a full shard too. `ret_view` may be NULL.
 * Errors: see file_locks_set() */
MUST_CHECK int held_submit(struct file_locks *locks,
                           const Gabion__LockFile *lock,
                           bool is_granted,
                           struct file_lock_grant *ret_view);

/* Iterate over the entries of one inode. NULL at the end. */
struct held *held_first(const struct file_locks *locks, uint64_t ino);
struct held *held_next(const struct held *held);
bool held_matches(const struct held *held, uint64_t owner, bool whole);

/* Free the entry if it is unused. */
void held_drop_locked(struct file_locks *locks, struct held *held);

/* Free the inode's unused entries, and record the others. */
void held_prune_locked(struct file_locks *locks, uint64_t ino);

/* Find or create the entry for this lock. Returns NULL when out of memory. */
struct held *held_get_locked(struct file_locks *locks,
                             const Gabion__LockFile *lock,
                             struct file_lock_holder *holder);

/* Set `is_releasing` in all the owner's entries of this kind. If `rc`, the
 * result of the release, is 0, also mark them as not held. */
void held_mark_locked(struct file_locks *locks,
                      const Gabion__LockFile *lock,
                      bool is_releasing,
                      int rc);

/* Release all the owner's locks of this kind. If the shard cannot be notified
 * now, the entries stay held, and the error is returned. */
int held_release_locked(struct file_locks *locks,
                        uint64_t ino,
                        uint64_t owner,
                        bool whole);

/* Release an entry that no holder uses any more. The locks stay at the shard if
 * another entry of the same owner needs them. */
void held_release_closed_locked(struct file_locks *locks, struct held *held);

/* If `lock` covers the presence byte, admit its owner, or end the admission if
 * it is an unlock that is about to be sent. */
void held_admit_locked(struct file_locks *locks, const Gabion__LockFile *lock);

/* lock_waits.c --------------------------------------------------------------
 */

/* The worker_step of `retrier`; its context is the struct file_locks. */
int64_t lock_waits_step(void *context);

/* Wait briefly, or until `changed` is signaled. */
void lock_waits_pause_locked(struct file_locks *locks);

/* Make the requests that wait for a lock on the file retry immediately. */
void lock_waits_wake_locked(struct file_locks *locks, uint64_t ino);

/* The wait whose member `lock` is, or NULL. */
struct file_lock_wait *lock_waits_find_locked(const struct file_locks *locks,
                                              const Gabion__LockFile *lock);

/* The shard has dropped this mount's places for the file; 0: for all files. */
void lock_waits_unqueue_locked(struct file_locks *locks, uint64_t ino);

/* leased_locks.c
 * ----------------------------------------------------------------
 */

/* The file's entry, in any state, or NULL. */
struct leased_file *leased_locks_peek_locked(struct file_locks *locks,
                                             uint64_t ino);

/* Wait until the file's lease is not being acquired or released. Then return
 * its entry if its locks are leased, otherwise NULL. */
struct leased_file *leased_locks_find_locked(struct file_locks *locks,
                                             uint64_t ino);

/* Whether the shard has no lock or waiting request of any mount on the file,
 * because this mount owns it. */
bool leased_locks_is_alone_locked(const struct file_locks *locks, uint64_t ino);

/* Record a change of the entry's ranges, and wake the waiting requests. This
 * frees a covered entry that has no lock left. */
void leased_locks_changed_locked(struct file_locks *locks,
                                 struct leased_file *file);

/* Lease the file's locks if that is possible and worthwhile. */
bool leased_locks_acquire(struct file_locks *locks,
                          const Gabion__LockFile *lock);

/* Apply the lock under the lease. Errors: -EBUSY; -ENOMEM; -ERR_NEEDS_SHARD
 * there is no lease, or this is its first lock and `ret_view` is NULL */
MUST_CHECK int leased_locks_set_locked(struct file_locks *locks,
                                       const Gabion__LockFile *lock,
                                       struct file_lock_holder *holder,
                                       struct file_lock_grant *ret_view);

/* Record a grant by the shard, or a recall. */
void leased_locks_extend_run_locked(struct file_locks *locks,
                                    uint64_t ino,
                                    bool has_waited);

/* Release a lease that no recall is releasing: see leases_release_locks(). */
void leased_locks_release_locked(struct file_locks *locks,
                                 struct leased_file *file,
                                 bool is_urgent);

/* Drop all leased locks because the session is lost. */
void leased_locks_session_lost_locked(struct file_locks *locks);

/* Give up the leases that have had no lock for a while. Returns the time until
 * the next check, or WORKER_NO_TIMER. */
int64_t leased_locks_trim_locked(struct file_locks *locks);

void leased_locks_free(struct file_locks *locks);

/* lock_handover.c ---------------------------------------------------------- */

/* Update the ledger after a change of the file's locks, before a program or a
 * shard can learn of it. */
void file_locks_record_locked(struct file_locks *locks, uint64_t ino);

/* Record whether the request may have a place in its shard's queue. */
void file_locks_record_place(struct file_locks *locks,
                             const Gabion__LockFile *lock,
                             bool may_have);
