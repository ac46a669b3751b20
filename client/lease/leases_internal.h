/* Private to leases.c and lease_*.c. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "common/hash_table.h"
#include "common/log.h"
#include "common/thread/worker.h"
#include "proto/validate.h"

#include "client/lease/leases.h"

/* Size of the table of recently changed or recalled directories. */
#define LEASE_HISTORY_SLOTS 256u

struct lease_history {
    uint64_t ino;
    int64_t when_ms;   /* of the last change by the shard */
    int64_t not_until; /* do not lease before this; clock_mono_ms() */
};

/* A lease as granted by its shard. */
struct lease_grant {
    Gabion__Attr attr;         /* of the inode, when granted */
    inode_stamp request_stamp; /* taken before the request */
    uint64_t session;          /* the holder */
};

/* Maximum number of leases that one message takes, and that one op releases. */
#define LEASE_REQUEST_MAX 256u
#define LEASE_RELEASE_MAX 1024u

/* How long an acquisition waits for the shard's exchange mutex. */
#define LEASE_EXCHANGE_MS 50

/* See lease_exchange_lock(). */
struct lease_exchange {
    pthread_mutex_t mutex;
    uint64_t slots_version; /* of the routing by which its holder chose it */
};

#define LEASE_SPARES 64u

struct lease_spare {
    struct lease_grant grant; /* inode 0: the slot is free */
    int64_t until_ms;         /* release time; clock_mono_ms() */
};

/* The thread that waits for one shard's recalls while leases from it are
 * held. */
struct lease_watch {
    struct leases *leases; /* borrowed */
    uint32_t shard;
    struct worker worker;
    bool is_running; /* guarded by the leases' lock */
};

/* State of the flush of local changes to the shards. One thread flushes, in
 * rounds. Other threads wait for a round that began after their request. */
struct flush_state {
    pthread_cond_t done; /* signaled after a round and on stop */
    uint64_t n_begun;
    uint64_t n_done;
    int64_t since_ms; /* start of the last round; clock_mono_ms() */
    int rc;           /* result of the last round */
    bool is_wanted;   /* a thread is waiting for the next round */
    uint32_t shard;   /* to flush in the next round; UINT32_MAX: all */
};

/* The file leases and their policy: see lease_files.c. Times are those of
 * clock_mono_ms(). */
struct file_leases {
    struct hash_table by_ino;                       /* owned */
    TAILQ_HEAD(file_lease_list, file_lease) by_use; /* least recent first */
    int64_t changed_ms;                             /* of the last change */
    uint64_t n_changes;                             /* in the current run */
    size_t credit; /* number of siblings that the next request may include */
    int64_t paused_until_ms;
};

struct leases {
    struct leases_config config;
    struct log_limit refusals;
    struct leased_dirs *dirs; /* owned */
    struct worker writeback;
    int64_t flushed_ms; /* for `writeback`: last time with nothing deferred */
    bool was_clean;     /* for `writeback`: its last step left nothing */
    struct worker fallback; /* flushes while `writeback` is blocked */
    struct worker trimmer;  /* releases surplus leases */

    /* Held while a lease is acquired or released, from the first request to the
     * last reply: a directory must not be leased again before its shard has
     * processed the release. Taken before all other locks. */
    struct lease_exchange
        exchanges[SHARDS_MAX]; /* by shard; hold one at a time */

    pthread_mutex_t lock; /* guards what follows */
    bool is_stopping;
    uint64_t error_seq;      /* highest session_n_lost() reported */
    int64_t early_until_ms;  /* leases_acquire_early(); clock_mono_ms() */
    int64_t spares_until_ms; /* leases_note_rmdir(); clock_mono_ms() */
    struct lease_spare spares[LEASE_SPARES];
    struct file_leases files;
    struct flush_state flush_state;
    struct lease_watch watches[SHARDS_MAX];
    struct lease_history seen[LEASE_HISTORY_SLOTS]; /* by hash of the inode */
};

/* leases.c ------------------------------------------------------------------
 */

/* Whether two inodes are stored in the same shard. */
bool lease_is_same_shard(const struct leases *leases, uint64_t a, uint64_t b);

/* Commit all file data to `shard` (UINT32_MAX: all shards), then send all
 * namespace changes. Errors: -ETIMEDOUT, -EHOSTUNREACH, -EINTR the data was not
 * committed; those of session_flush() */
MUST_CHECK int leases_flush_shard(struct leases *leases, uint32_t shard);

/* Whether the leases are certain to be still valid. False if `leases` is
 * NULL. */
bool leases_are_valid(const struct leases *leases);

/* Drop a directory's local state and disown its inodes. Subdirectories that are
 * themselves leased stay owned, because access to them recalls their own lease.
 * leased_dirs must be locked. */
void leases_forget_locked(struct leases *leases, uint64_t ino);

/* Wait for the local changes that are in progress on disowned inodes of the
 * shard, unless they wait for nodes (W4). Their data then becomes late:
 * fs_end_owned(). */
void leases_await_disowned(const struct leases *leases, uint32_t shard);

/* lease_defer.c --------------------------------------------------------------
 *
 * leased_dirs must be locked for all of these. */

bool lease_is_in_one_shard(const struct leases *leases,
                           const uint64_t *inos,
                           size_t n_inos);

/* Whether an op that affects these inodes can be deferred. If they are in
 * several shards, it must be a Link, Unlink or Rename. */
bool lease_can_defer(const struct leases *leases,
                     const uint64_t *inos,
                     size_t n_inos);

/* Defer the op, which affects `inos`.
 * Errors: -EREMOTE submit it instead; -ENOMEM */
MUST_CHECK int lease_defer(const struct leases *leases,
                           const Gabion__Op *op,
                           const uint64_t *inos,
                           size_t n_inos);

/* Get the attributes of an owned inode.
 * Errors: -EREMOTE it is not owned, or they are not cached */
MUST_CHECK int lease_own_attr(const struct leases *leases,
                              uint64_t ino,
                              Gabion__Attr *ret_attr);

/* Apply a local change to the inode. If it is no longer owned, its cached state
 * is invalidated instead. */
void lease_edit(const struct leases *leases,
                uint64_t ino,
                void (*how)(Gabion__Attr *attr, const void *context),
                const void *context);

/* Update the directory's attributes for an added (`change` 1) or removed (-1)
 * name of an inode of that `type`. */
void lease_count_entry(const struct leases *leases,
                       uint64_t directory,
                       uint32_t type,
                       int change,
                       int64_t now_ns);

/* lease_names.c --------------------------------------------------------------
 */

/* Whether the grant is still valid: no local change has touched the inode, and
 * the session is current. If the session is lost while leased_dirs is locked,
 * leases_session_lost() drops the directory afterwards. */
bool lease_grant_is_valid(const struct leases *leases,
                          const struct lease_grant *grant);

/* Add a newly leased directory to leased_dirs, and mark it as owned.
 * Errors: -EAGAIN the grant is no longer valid; those of
 * meta_client_read_dir() */
MUST_CHECK int lease_names_load(struct leases *leases,
                                const struct lease_grant *grant);

/* lease_acquire.c ------------------------------------------------------------
 */

/* Do not lease the inode for a while; test whether that is so. */
void lease_back_off(struct leases *leases, uint64_t ino);
bool lease_is_avoided(struct leases *leases, uint64_t ino);

/* Whether leases_acquire_early() would request the directory's lease. */
bool lease_should_acquire_early(struct leases *leases, uint64_t directory);

/* lease_requests.c -----------------------------------------------------------
 */

/* Lock the exchange mutex of the inode's shard. Returns false if it is still
 * locked at `deadline_ms`, which may be 0 or INT64_MAX. If the inode moves to
 * another shard meanwhile, no lease is granted until the thread has unlocked.
 */
bool lease_exchange_lock(struct leases *leases,
                         uint64_t ino,
                         int64_t deadline_ms);
void lease_exchange_unlock(void);

/* Request leases on `n` inodes of one shard, at most LEASE_REQUEST_MAX. The
 * caller sets `attr.ino` of each grant. On success the first is granted, and
 * `attr.ino` is 0 in those that are not. They may have been granted even after
 * an error; the shard then recalls them.
 * Errors: -EAGAIN recalls cannot be received; -EPROTO; -ENOMEM; those of
 * session_submit() */
MUST_CHECK int lease_request(struct leases *leases,
                             struct lease_grant *grants,
                             size_t n,
                             bool is_file_lease);

/* Give leases of one shard back. They must have no local state.
 * Errors: those of session_submit() */
MUST_CHECK int lease_give(struct leases *leases,
                          uint64_t *inos,
                          size_t n,
                          Gabion__LeaseKinds kinds);

/* lease_release.c ------------------------------------------------------------
 */

/* Release leases of one shard, whose exchange mutex is held. The local state is
 * dropped first, so that new requests go to the shard. Local changes are
 * flushed before other mounts get access.
 * Errors: those of leases_flush_shard() and lease_give() */
MUST_CHECK int lease_release_locked(struct leases *leases,
                                    uint64_t *inos,
                                    size_t n,
                                    Gabion__LeaseKinds kinds);

/* Start waiting for the shard's recalls. Returns false if that is
 * impossible. */
bool lease_watch_shard(struct leases *leases, uint32_t shard);

/* Errors: -EAGAIN no thread */
MUST_CHECK int lease_trim_start(struct leases *leases);

/* Call after adding names, a spare lease or a file lease. The caller may hold
 * any lock. */
void lease_trim_schedule(struct leases *leases);

/* lease_files.c --------------------------------------------------------------
 */

/* The inode has been recalled. If it had a file lease, release all file leases
 * of its shard: the other mount probably accesses those files next. */
void lease_files_recalled(struct leases *leases, uint64_t ino);

/* Release the file leases that are idle. Returns whether any are left. */
bool lease_files_trim(struct leases *leases);

/* Free the table. */
void lease_files_close(struct leases *leases);

/* lease_spares.c ------------------------------------------------------------
 */

/* Choose directories of the same shard to lease in advance (*spares*) together
 * with this one. Returns their number. */
size_t lease_spares_choose(struct leases *leases,
                           uint64_t directory,
                           uint64_t ret_inos[LEASE_SPARES]);

/* Store a spare lease (put), or remove and return one (take; false if there is
 * none). The shard's `exchanges` mutex must be held. */
void lease_spares_put(struct leases *leases, const struct lease_grant *grant);
bool lease_spares_take(struct leases *leases,
                       uint64_t ino,
                       struct lease_grant *ret_grant);

bool lease_spares_exist(struct leases *leases);

/* List the shard's spare leases that are due for release at `now_ms`. Returns
 * their number. */
size_t lease_spares_list(struct leases *leases,
                         uint32_t shard,
                         int64_t now_ms,
                         uint64_t ret_inos[LEASE_SPARES]);

/* lease_writeback.c ---------------------------------------------------------
 */

/* Errors: -EAGAIN no thread */
MUST_CHECK int lease_writeback_start(struct leases *leases);

/* Run leases_flush_shard() on the writeback thread and wait for it.
 * Errors: -EAGAIN the thread is waiting for other shards; those of
 * leases_flush_shard() */
MUST_CHECK int lease_writeback_flush(struct leases *leases, uint32_t shard);
