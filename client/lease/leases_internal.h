/* Private to leases.c and lease_*.c. Times are those of clock_mono_ms(). */
#pragma once

#include <pthread.h>

#include "cluster/validate/validate.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "common/thread/worker.h"

#include "client/lease/lease_table.h"
#include "client/lease/leases.h"
#include "client/meta/session_order.h"

/* Size of the table of recently changed or recalled inodes. */
constexpr unsigned LEASE_HISTORY_SLOTS = 256;

/* See lease_policy.c. */
struct lease_history {
    uint64_t ino HINT;
    uint64_t run_length HINT;
    int64_t changed_ms HINT;
    int64_t contended_until_ms HINT;
    int64_t read_until_ms HINT; /* see leases_note_read() */
    uint32_t n_skips HINT;      /* changes to make without the lease */
    uint32_t n_skipped HINT;
    /* Locks: the last turn has ended with buffered writes. */
    bool was_written HINT;
};

/* How long a call waits for another request of this mount for the inode. */
constexpr int LEASE_SETTLE_MS = 1000;

/* Maximum number of leases that one message takes. */
constexpr unsigned LEASE_REQUEST_MAX = 256;

/* A shard that has granted this many leases is asked only for those that a call
 * needs. */
constexpr unsigned LEASES_MAX = 65536;

/* The thread that returns the leases that one shard has recalled. */
struct lease_returner {
    struct leases *leases REBUILT; /* borrowed */
    uint32_t shard REBUILT;
    struct worker worker;
    bool is_running REBUILT; /* guarded by the leases' lock */
};

/* State of the flush of local changes to the shards. One thread flushes, in
 * rounds. Other threads wait for a round that began after their request. */
struct flush_state {
    pthread_cond_t done; /* signaled after a round and on stop */
    uint64_t n_begun TRANSIENT;
    uint64_t n_done TRANSIENT;
    int64_t since_ms TRANSIENT; /* start of the last round; clock_mono_ms() */
    int rc TRANSIENT;           /* result of the last round */
    bool is_wanted TRANSIENT;   /* a thread is waiting for the next round */
    uint32_t shard TRANSIENT; /* to flush in the next round; UINT32_MAX: all */
};

/* Files with buffered data that only a directory's lease covers, whose local
 * state has ended. */
struct uncovered_files {
    pthread_mutex_t lock;
    uint64_t *inos REBUILT; /* owned */
    size_t n REBUILT;
};

/* See lease_locks.h. */
struct covered_locks {
    pthread_mutex_t lock;   /* guards the next two */
    uint64_t *inos REBUILT; /* owned: the files that have covered locks */
    size_t n REBUILT;
    /* The covers that have ended in each shard, and how many of them had ended
     * before the last file_store_hand_over(). */
    _Atomic uint64_t n_unlocks[SHARDS_MAX] REBUILT;
    _Atomic uint64_t n_handed_over[SHARDS_MAX] REBUILT;
};

struct leases {
    struct leases_config config REBUILT;
    struct log_limit refusals;
    struct lease_table *table; /* owned */
    /* Makes a local change atomic with deferring its op, and excludes the start
     * and end of a lease meanwhile. Never held across an RPC. */
    pthread_mutex_t change_lock;
    struct worker writeback;
    int64_t flushed_ms HINT; /* for `writeback`: when nothing was deferred */
    int64_t partial_ms HINT; /* and when its last partial round began */
    _Atomic int64_t busy_until_ms HINT; /* `writeback` is eager until then */
    bool was_clean HINT;    /* for `writeback`: its last step left nothing */
    struct worker fallback; /* flushes while `writeback` is blocked */
    struct worker trimmer;  /* releases surplus leases */
    struct uncovered_files uncovered REBUILT;
    struct covered_locks covered REBUILT;
    _Atomic int64_t file_granted_ms REBUILT; /* see leases_has_new_file() */
    _Atomic int64_t crossing_until_ms[SHARDS_MAX] HINT; /* lease_across.c */

    pthread_mutex_t lock; /* guards what follows */
    bool is_stopping TRANSIENT;
    uint64_t error_seq SAVED_AS(error_seq); /* last session_n_lost() reported */
    int64_t early_until_ms HINT; /* leases_acquire_early(); clock_mono_ms() */
    int credits[LEASE_FILE + 1] HINT; /* see lease_ahead.c */
    struct lease_history files HINT;  /* of all files together */
    struct flush_state flush_state TRANSIENT;
    struct lease_returner returners[SHARDS_MAX] REBUILT;
    struct lease_history seen[LEASE_HISTORY_SLOTS] HINT; /* by inode hash */
};

/* leases.c ------------------------------------------------------------------
 */

/* Whether two inodes are stored in the same shard. */
bool lease_is_same_shard(const struct leases *leases, uint64_t a, uint64_t b);

/* The inodes whose local state depends on the op. Sets `*directory` if any. */
uint64_t lease_op_subject(const Gabion__Op *op, uint64_t *directory);

/* Commit all file data to `shard` (UINT32_MAX: all shards), then send all
 * namespace changes. Errors: -ETIMEDOUT, -EHOSTUNREACH, -EINTR the data was not
 * committed; those of session_flush() */
MUST_CHECK int leases_flush_shard(struct leases *leases, uint32_t shard);

/* Whether the leases are certain to be still valid. False if `leases` is
 * NULL. */
bool leases_are_valid(const struct leases *leases);

/* Wait for the local changes that are in progress on disowned inodes of the
 * shard, unless they wait for nodes (W4). Their data then becomes late:
 * fs_end_owned(). */
void leases_await_disowned(const struct leases *leases, uint32_t shard);

/* lease_cover.c --------------------------------------------------------------
 */

/* Drop a directory's local state and disown its inodes. Subdirectories that are
 * themselves leased stay owned, because access to them recalls their own lease.
 * change_lock must be held. */
void leases_forget_locked(struct leases *leases, uint64_t ino);

/* As leases_forget_locked(), for a lease that stays until the inode's own data
 * has been committed. */
void leases_disown_locked(struct leases *leases, uint64_t ino);

/* Disown the inode, unless it has a lease of its own. */
void leases_uncover(struct leases *leases, uint64_t ino);

/* The file is not owned, and has no lease of its own. */
void leases_note_uncovered(struct leases *leases, uint64_t ino);

/* Call after the shard's flush, and before other clients can reach its
 * uncovered files. Each one whose data was left behind gets a range lease (W6);
 * without one that data becomes late. */
void leases_cover_left_behind(struct leases *leases, uint32_t shard);

/* lease_defer.c --------------------------------------------------------------
 *
 * change_lock must be held for all of these. */

bool lease_is_in_one_shard(const struct leases *leases,
                           const uint64_t *inos,
                           size_t n_inos);

/* Whether an op that affects these inodes can be deferred. If they are in
 * several shards, it must be a Link, Unlink or Rename. */
bool lease_can_defer(const struct leases *leases,
                     const uint64_t *inos,
                     size_t n_inos);

/* Defer the op, which affects `inos`.
 * Errors: -ERR_NEEDS_SHARD submit it instead; -ENOMEM */
MUST_CHECK int lease_defer(struct leases *leases,
                           const Gabion__Op *op,
                           const uint64_t *inos,
                           size_t n_inos);

/* Get the attributes of an owned inode.
 * Errors: -ERR_NEEDS_SHARD it is not owned, or they are not cached */
MUST_CHECK int lease_own_attr(const struct leases *leases,
                              uint64_t ino,
                              Gabion__Attr *ret_attr);

/* Update the directory's attributes for an added (`change` 1) or removed (-1)
 * name of an inode of that `type`. */
void lease_count_entry(const struct leases *leases,
                       uint64_t directory,
                       uint32_t type,
                       int change,
                       int64_t now_ns);

/* The parts of leases_apply(), in lease_create.c and lease_attrs.c. The first
 * may send an RPC, and is called without change_lock. */
void lease_load_default_acl(const struct leases *leases, uint64_t directory);
int lease_create(struct leases *leases, Gabion__Op op, Gabion__Attr *ret_attr);
int lease_set_attr(struct leases *leases,
                   Gabion__Op op,
                   Gabion__Attr *ret_attr);
int lease_change_xattr(struct leases *leases, Gabion__Op op);

/* lease_across.c ---------------------------------------------------------- */

/* Whether the mount owns all the inodes, so that no other mount's lease can
 * block an op on them in a batch. */
bool lease_may_cross(const struct leases *leases,
                     const uint64_t *inos,
                     size_t n_inos);

/* Whether an op between this shard and another has just been deferred. */
bool lease_is_crossing(const struct leases *leases, uint32_t shard);

/* Whether ops of the inode's shard may now ride in the queue of another. */
bool lease_has_ride(const struct leases *leases, uint64_t ino);

/* Whether this op, which affects `inos`, may do so. */
bool lease_may_ride(const struct leases *leases,
                    const Gabion__Op *op,
                    const uint64_t *inos,
                    size_t n_inos);

/* session_defer() for an op that crosses shards or rides. change_lock must be
 * held. Errors: -ERR_NEEDS_SHARD; those of session_defer() */
MUST_CHECK int lease_defer_across(struct leases *leases,
                                  const Gabion__Op *op,
                                  const uint64_t *inos,
                                  size_t n_inos);

/* lease_locks.c ----------------------------------------------------------- */

/* Call before other mounts can reach disowned files of the shard. Their covered
 * locks get a lease, or else are registered, and the work under released ones
 * is committed. `batch`, unless NULL, is being returned by the caller.
 * Errors: those of leases_config.recalled and file_store_hand_over() */
MUST_CHECK int lease_locks_secure(struct leases *leases,
                                  uint32_t shard,
                                  const struct lease_batch *batch);

/* Record that a covered lock may have ended on a file that other mounts reach
 * through the inode's shard. */
void lease_locks_note_unlock(struct leases *leases, uint64_t ino);

/* Call before a deferred op gives a disowned file a name in another shard.
 * Returns false if its locks must be secured first. */
bool lease_locks_may_cross(struct leases *leases,
                           uint64_t ino,
                           uint64_t directory);

/* lease_names.c --------------------------------------------------------------
 */

/* Look up a name, with change_lock held. Errors: -ENOENT no such name;
 * -ERR_NEEDS_SHARD the directory is not leased, or the name is not cached */
MUST_CHECK int lease_find_locked(const struct leases *leases,
                                 uint64_t parent,
                                 const char *name,
                                 struct name_target *ret_target);

/* Whether the grant is still valid: no local change has touched the inode, and
 * the session is current. If the session is lost while change_lock is held,
 * leases_session_lost() drops the directory afterwards. */
bool lease_grant_is_valid(const struct leases *leases,
                          const struct lease_grant *grant);

/* Add a newly leased directory to the cache, and mark it as owned.
 * Errors: -EAGAIN the grant is no longer valid; those of
 * meta_client_read_dir() */
MUST_CHECK int lease_names_load(struct leases *leases,
                                const struct lease_grant *grant);

/* lease_policy.c ---------------------------------------------------------- */

/* Do not lease the inode for its next changes, after an error. */
void lease_back_off(struct leases *leases, uint64_t ino);

/* Record how useful the turn of a recalled lease has been. */
void lease_note_turn(struct leases *leases, const struct lease *lease);

/* Whether either has happened recently. */
bool lease_is_contended(struct leases *leases, uint64_t ino);

/* Record a change of an owned file. */
void lease_note_file_change(struct leases *leases, uint64_t ino);

/* Take a range lease on `bytes`, or on the whole file, in this mount's turn.
 * Errors: -EBUSY the shard grants none; -ETIMEDOUT, -EINTR; those of
 * lease_take_range() */
MUST_CHECK int lease_acquire_range(struct leases *leases,
                                   uint64_t ino,
                                   struct byte_set bytes,
                                   int64_t deadline_ms);

/* lease_take.c ------------------------------------------------------------ */

struct lease_wish {
    uint64_t ino;
    enum lease_kind kind;  /* LEASE_NOTHING: the file's locks */
    bool is_alone;         /* take no lease ahead */
    struct byte_set bytes; /* for LEASE_RANGES */
    bool is_brief;         /* for LEASE_RANGES: see struct lease */
    bool will_write;       /* for LEASE_NOTHING: also lease all bytes */
    leases_lock_acquired *locks_taken; /* for LEASE_NOTHING */
    void *context;                     /* borrowed, for locks_taken */
};

/* Take the lease, waiting for this mount's turn if necessary.
 * Errors: -EAGAIN a later change may try again; -EBUSY the shard refuses it;
 * -ETIMEDOUT, -EPROTO, -ENOMEM; those of session_submit() */
MUST_CHECK int lease_take(struct leases *leases,
                          const struct lease_wish *wish,
                          bool is_contended);

/* One attempt to take a range lease, after joining the queue if `awaits_turn`.
 * Errors: -EAGAIN the turn has not come yet; -EBUSY the shard refuses it;
 * -EPROTO, -ENOMEM; those of session_submit() */
MUST_CHECK int lease_take_range(struct leases *leases,
                                const struct lease_wish *wish,
                                bool awaits_turn);

/* lease_ahead.c ----------------------------------------------------------- */

/* Choose leases of the same kind and shard to request with the wanted one, and
 * begin to take them. Returns their number. */
size_t lease_ahead_choose(struct leases *leases,
                          const struct lease_wish *wish,
                          struct lease *ret_leases[LEASE_REQUEST_MAX - 1]);

/* Add `change` to the credit, within its limits. Returns the result. */
size_t lease_ahead_add_credit(struct leases *leases,
                              enum lease_kind kind,
                              int change);

/* lease_release.c --------------------------------------------------------- */

/* lease_table_settle(), and schedule the lease's return. */
void lease_settle(struct leases *leases, struct lease *lease);

/* The worker_step of `trimmer`; its context is the struct leases. */
int64_t lease_trim_step(void *context);

/* Call after adding names or a lease. The caller may hold any lock. */
void lease_trim_schedule(struct leases *leases);

/* lease_writeback.c ---------------------------------------------------------
 */

/* Errors: -EAGAIN no thread */
MUST_CHECK int lease_writeback_start(struct leases *leases);

/* Run leases_flush_shard() on the writeback thread and wait for it. A caller
 * that `is_patient` waits for a slow round too, unless a shard is unreachable.
 * Errors: -EAGAIN the caller must flush: that thread is waiting for shards, has
 * stopped, or is the caller; those of leases_flush_shard() */
MUST_CHECK int lease_writeback_flush(struct leases *leases,
                                     uint32_t shard,
                                     bool is_patient);

bool lease_writeback_is_stopped(struct leases *leases);
