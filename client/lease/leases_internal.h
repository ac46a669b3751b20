/* What leases.c and the lease_*.c share; nobody else includes it. */
#pragma once

#include <pthread.h>

#include "common/log.h"
#include "proto/validate.h"

#include "client/lease/leases.h"

/* Directories that have lately been changed, or recalled. */
#define LEASES_SEEN 256u

struct lease_seen {
    uint64_t ino;
    int64_t when_ms;   /* of the last change by the shard */
    int64_t not_until; /* no lease before; clock_mono_ms() */
};

/* A lease as its shard has granted it. */
struct lease_grant {
    Gabion__Attr attr; /* of the inode, then */
    inode_stamp asked; /* before it was asked for */
    uint64_t session;  /* whose it is */
};

#define LEASE_SPARES 64u

struct lease_spare {
    struct lease_grant grant; /* of inode 0: this place is free */
    int64_t until_ms;         /* it goes back then; clock_mono_ms() */
};

/* One shard's recalls are awaited by a thread while leases of it are held. */
struct lease_watch {
    struct leases *leases; /* borrowed */
    uint32_t shard;
    pthread_t thread;
    bool is_running; /* guarded by the leases' lock */
};

/* Bringing to the shards what has been done here: one thread does it, in
 * rounds, and others wait for a round that has begun after they came. */
struct settling {
    pthread_cond_t begin; /* is_wanted, or the end */
    pthread_cond_t done;  /* a round is over, or the end */
    uint64_t n_begun;
    uint64_t n_done;
    int64_t since_ms; /* clock_mono_ms(), of the last one */
    int rc;           /* what came of it */
    bool is_wanted;   /* somebody waits for the next one */
    uint32_t shard;   /* that it is wanted for; UINT32_MAX: all */
};

struct leases {
    struct leases_config config;
    struct log_limit refusals;
    struct own_dirs *dirs; /* owned */
    pthread_t writeback;
    bool has_writeback;
    pthread_t detour;
    bool has_detour;
    pthread_t tidying;
    bool has_tidying;

    /* Held while leases change hands, from the first question to the last
     * answer: a directory that is being given back must not be taken again
     * before its shard has it. The other locks are taken within. */
    pthread_mutex_t exchanges[SHARDS_MAX]; /* by shard; one at a time */

    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t wake;  /* is_stopping */
    bool is_stopping;
    uint64_t losses_told;    /* up to this session_n_lost() somebody knows */
    int64_t ahead_until_ms;  /* see leases_take_ahead(); clock_mono_ms() */
    int64_t spares_until_ms; /* see leases_note_rmdir(); likewise */
    struct lease_spare spares[LEASE_SPARES];
    struct settling settling;
    struct lease_watch watches[SHARDS_MAX];
    struct lease_seen seen[LEASES_SEEN]; /* by hash of the inode */
};

/* leases.c ------------------------------------------------------------------
 */

/* Bring all bytes to the shard, UINT32_MAX: to all, then all names. Errors:
 * -ETIMEDOUT, -EHOSTUNREACH, -EINTR the bytes are not there; those of
 * session_flush() */
MUST_CHECK int leases_show(struct leases *leases, uint32_t shard);

/* Whether what is leased is surely still so. False if `leases` is NULL. */
bool leases_can_act(const struct leases *leases);

/* Forget a directory and that its inodes are this mount's own, but for those
 * directories in it that are leased themselves: who asks for them recalls that
 * lease, too. With own_dirs locked. */
void leases_forget_locked(struct leases *leases, uint64_t ino);

/* lease_keeper.c ------------------------------------------------------------
 */

MUST_CHECK int lease_keeper_start(struct leases *leases);
void lease_keeper_stop(struct leases *leases);

/* Sleep until the time is over. False: the end. */
bool lease_keeper_rest(struct leases *leases, int64_t ms);

/* Leave the directory to its shard for a while. */
void lease_keeper_avoid(struct leases *leases, uint64_t ino);

/* Whether leases_take_ahead() would ask for its lease. */
bool lease_keeper_is_next(struct leases *leases, uint64_t directory);

/* lease_spares.c ------------------------------------------------------------
 */

/* Directories of the same shard to lease along with this one. Returns how
 * many. */
size_t lease_spares_choose(struct leases *leases,
                           uint64_t directory,
                           uint64_t ret_inos[LEASE_SPARES]);

/* Keep a lease; hand it over, false if there is none. Both with the exchange of
 * its shard held. */
void lease_spares_put(struct leases *leases, const struct lease_grant *grant);
bool lease_spares_take(struct leases *leases,
                       uint64_t ino,
                       struct lease_grant *ret_grant);

/* Those of the shard whose time is over at `now_ms`. Returns how many. */
size_t lease_spares_list(struct leases *leases,
                         uint32_t shard,
                         int64_t now_ms,
                         uint64_t ret_inos[LEASE_SPARES]);

/* lease_writeback.c ---------------------------------------------------------
 */

/* Errors: -EAGAIN no thread */
MUST_CHECK int lease_writeback_start(struct leases *leases);
void lease_writeback_stop(struct leases *leases);

/* Have leases_show() done by the thread, and wait for it. Errors: -EAGAIN it
 * waits for nodes; as leases_show() */
MUST_CHECK int lease_writeback_settle(struct leases *leases, uint32_t shard);
