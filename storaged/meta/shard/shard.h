/* One replica of one metadata shard at work: requests become entries of the
 * shard's Raft group, and what the group has committed is applied to the
 * database.
 *
 *     shard_submit ─► queue ─► entry ─► raft_node ─► committed ─► apply thread:
 *                        (at most SHARD_IN_FLIGHT)        one transaction ─►
 * done shard_read ─► read_check ─► applied far enough ─► ready
 *
 * Whatever waits becomes one entry ("natural batching"). A request is done when
 * its entry has been committed, that is, synced by a majority, and applied
 * here: it survives whatever the group survives. Only the leader takes requests
 * and reads; of those under way when it ceases to lead, nobody knows what
 * becomes of them: they end with -EREMCHG, and the client asks the next leader
 * under the same (session, sequence).
 *
 * The database may be closed and replaced while the shard lives, by a copy from
 * another replica: whoever uses it holds it (shard_hold()). An error of the
 * database takes the replica out (raft_node_fail()); it is opened anew and
 * started again later. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/thread/task_pool.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/shard/copy_source.h"
#include "storaged/raft/raft_node.h"
#include "storaged/raft/read_check.h"

#define SHARD_OPS_MAX   512u /* in one entry, so in one request */
#define SHARD_IN_FLIGHT 2u   /* entries on their way through the log */

/* Entries, and bytes of them, between snapshots. */
#define SHARD_SNAPSHOT_ENTRIES 8192u /* by default */
#define SHARD_SNAPSHOT_BYTES   (16u << 20)

struct shard;

/* A request. The caller's memory: zero it, fill in the first part, keep it
 * until `done` has run. */
struct shard_request {
    /* Borrowed by shard_submit(), valid in form (proto/validate.h); applied in
     * one entry, in order. */
    Gabion__Op **ops;
    size_t n_ops; /* at most SHARD_OPS_MAX */

    /* Called exactly once, without locks, on any thread: that of shard_submit()
     * before it returns, another one even earlier. Must be short and not
     * submit. */
    void (*done)(struct shard_request *request);
    void *context; /* borrowed, for done */

    /* Result. 0; -EREMCHG this replica does not lead, or ceased to while the
     * request was under way; -ECANCELED the shard was told to stop; -EINVAL
     * larger than an entry may be; -ENOMEM nothing was applied */
    int rc;
    Gabion__OpResult **results; /* n_ops, in the order of the ops; borrowed,
                                   until done returns, which may take some
                                   and leave NULL */

    struct buf *data;           /* private, as all below: packed ops, owned */
    struct shard_request *next; /* in a queue */
};

/* A linearizable read. The caller's memory, kept until `ready` has run. */
struct shard_read {
    /* Called exactly once, on any thread, maybe before shard_read() returns:
     * with 0, a reader taken from now on sees all that was acknowledged before
     * shard_read(). -EREMCHG this replica does not lead; -ECANCELED */
    void (*ready)(struct shard_read *read, int rc);
    void *context;             /* borrowed, for ready */
    struct shard *shard;       /* private, as all below */
    struct read_request check; /* the question to the other replicas */
    struct shard_read *next;   /* among those that wait for applying */
};

/* What the shards of a node share. All borrowed. */
struct shard_host {
    struct raft_node *raft;
    struct read_check *reads;
    struct task_pool *appliers;   /* apply entries */
    struct task_pool *keepers;    /* checkpoints and snapshots */
    struct task_pool *installers; /* fetch copies of databases */
    struct copy_source *copies;   /* give copies to others; NULL: nobody does */
};

/* A copy of the database that is wanted. All borrowed. */
struct shard_fetch {
    const struct meta_shard_id *id;
    uint32_t node;        /* that has one; others may, too */
    uint64_t applied_min; /* what it must have applied */
    const char *path;     /* where it is to be put */
    const atomic_bool *cancel;
    bool is_single_attempt; /* fail if no node has such a copy now */
};

struct shard_config {
    const struct shard_host *host; /* borrowed for good */
    const char *path;              /* copied: the database */
    uint64_t cluster;
    struct meta_shard_id id; /* its shard is the number of the Raft group */
    int64_t created_ns;      /* of the cluster: times of a new root directory */
    struct cluster_map *map; /* counted: the cluster's first one, for a new
                                database of shard 0; may be NULL */
    uint64_t wal_pages_max;  /* checkpoint above this; 0: 16384 */
    uint64_t snapshot_entries; /* between snapshots; 0:
                                  SHARD_SNAPSHOT_ENTRIES */

    struct meta_observer observer; /* of the ops; may be all zeros */

    /* After each transaction, for each of its entries before its requests are
     * done, on the apply thread. Must be short. May be NULL. */
    void (*applied)(void *context, const Gabion__Batch *batch);

    /* An op, or a read by one of the shard's readers, has met the lease of a
     * directory. Any thread; must be short. May be NULL. */
    void (*leased)(void *context, const struct meta_leased *leased);

    /* The replica has begun, or ceased, to lead in a term. On the apply thread,
     * in order; what earlier leaders have committed may not be applied yet. May
     * be NULL. */
    void (*led)(void *context, bool leads, uint64_t term);

    /* Fetch a copy of the database and verify it (copy_taker.h). Blocks, on a
     * thread of host->installers, and tries until it has worked, or until
     * *fetch->cancel is set: -ECANCELED. Errors, told in `msg`: those of this
     * node's disk. */
    int (*fetch)(void *fetch_context,
                 const struct shard_fetch *fetch,
                 struct errmsg *msg);
    void *fetch_context; /* borrowed, for fetch */
    void *context;       /* borrowed, for applied, leased and led */
};

/* Errors: -ENOMEM */
MUST_CHECK int shard_new(const struct shard_config *config,
                         struct shard **ret_shard);

/* Open the database, creating it when there is none, and join the group: from
 * the node's log or, when that has nothing, from `first` (raft_node_add()).
 * A damaged database is no error: the replica joins once it has been replaced.
 * Errors: those of meta_db_open() and raft_node_add(), told in `msg`. */
MUST_CHECK int shard_start(struct shard *shard,
                           const struct raft_saved *first,
                           struct errmsg *msg);

/* Refuse new requests and reads, wait for the end of those under way, leave the
 * raft node. Does nothing when not started. */
void shard_stop(struct shard *shard);

/* As shard_stop(), and erase the replica from the node's log: it is not a
 * member of its group any more. The database is left for the caller to remove.
 * Errors: -ECANCELED it was not started; those of raft_node_remove(): it may be
 * in the log still */
MUST_CHECK int shard_leave(struct shard *shard);

/* Stopped or never started; nobody holds the database. NULL is allowed. */
void shard_free(struct shard *shard);

/* Hand in a request. Trouble is told through done. Any thread. */
void shard_submit(struct shard *shard, struct shard_request *request);

/* Submit one op and wait until it is applied. `*ret_error` is the op's result,
 * 0 or a positive errno. Errors: those of struct shard_request.rc */
MUST_CHECK int shard_run(struct shard *shard, Gabion__Op *op, int *ret_error);

/* Have requests wait in the queue, or go on. What is on its way through the log
 * comes to its end. Any thread. */
void shard_pause(struct shard *shard, bool pauses);

/* Whether no request is on its way through the log. */
bool shard_is_idle(struct shard *shard);

/* Begin a linearizable read. Any thread. */
void shard_read(struct shard *shard, struct shard_read *read);

/* Take a reader for the calling thread, and hold the database until it is given
 * back. Errors: -EREMCHG it is not open now; -EIO, -ENOMEM */
MUST_CHECK int shard_reader_take(struct shard *shard,
                                 struct meta_reader **ret_reader);
void shard_reader_give(struct shard *shard, struct meta_reader *reader);

/* Hold the database open, and let go of it. Long work looks now and then
 * whether it is wanted for replacement. NULL: it is not open now. */
struct meta_db *shard_hold(struct shard *shard);
void shard_let_go(struct shard *shard);
bool shard_is_wanted(struct shard *shard);

/* The database is wrong, for the reason `why`. The replica stops serving and
 * leading at once and is fetched again from another one; a restart of the node
 * does not undo that. Failed page checksums have the same effect without this
 * call. Any thread; syncs a small file. */
void shard_report_damage(struct shard *shard, const char *why);

/* Whether the database is damaged and has not been replaced yet. */
bool shard_is_damaged(struct shard *shard);

/* What is known of the group. Errors: as raft_node_view() */
MUST_CHECK int shard_view(struct shard *shard, struct raft_view *ret_view);

/* The node that is believed to lead, 0 when none is known. */
uint32_t shard_leader_node(struct shard *shard);

uint32_t shard_number(const struct shard *shard);

/* Index of the last entry applied. */
uint64_t shard_applied(struct shard *shard);

/* Counters since shard_new(). */
struct shard_stats {
    uint64_t entries; /* applied */
    uint64_t ops;     /* in them */
    uint64_t checkpoints;
    uint64_t snapshots;
    uint64_t installs;
};
void shard_get_stats(struct shard *shard, struct shard_stats *ret_stats);
