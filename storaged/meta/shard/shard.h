/* One running replica of a metadata shard. Requests become entries in the log
 * of the shard's Raft group, and committed entries are applied to the database.
 *
 *     shard_submit ─► queue ─► entry (at most SHARD_IN_FLIGHT) ─► raft_node
 *                  ─► committed ─► apply thread: one transaction ─► done
 *
 *     shard_read ─► read_check ─► applied far enough ─► ready
 *
 * The queued requests are combined into one entry ("natural batching"). A
 * request is done when its entry has been committed, that is, synced by a
 * majority, and applied locally. It then survives every failure that the group
 * survives. Only the leader accepts requests and reads. If it loses the
 * leadership, the outcome of those in flight is unknown: they fail with
 * -EREMCHG, and the client retries at the next leader with the same (session,
 * sequence).
 *
 * While the shard exists, the database may be closed and replaced with a copy
 * from another replica, so every user must hold it (shard_hold()). A database
 * error takes the replica out of service (raft_node_fail()); it is reopened and
 * restarted later. */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/thread/thread_pool.h"
#include "proto/metadata.pb-c.h"
#include "storaged/meta/db/meta_db.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/shard/copy_source.h"
#include "storaged/raft/raft_node.h"
#include "storaged/raft/rpc/read_check.h"

constexpr unsigned SHARD_OPS_MAX = 512; /* per entry, and thus per request */

/* Entries submitted and not yet applied. */
constexpr unsigned SHARD_IN_FLIGHT = 2;

/* Number of entries, and their size in bytes, between snapshots. */
constexpr unsigned SHARD_SNAPSHOT_ENTRIES = 8192; /* by default */
constexpr unsigned SHARD_SNAPSHOT_BYTES = 16u << 20;

struct shard;

/* A request. The caller provides the memory: zero it, set the input fields, and
 * keep it valid until `done` has run. */
struct shard_request {
    /* Borrowed during shard_submit(); must be well-formed
     * (cluster/validate/validate.h). The ops are applied in order, in one
     * entry. */
    Gabion__Op **ops;
    size_t n_ops; /* at most SHARD_OPS_MAX */

    /* Called exactly once, with no locks held, on any thread. It may run before
     * shard_submit() returns, on the calling thread or another one. It must
     * return quickly and must not submit requests. */
    void (*done)(struct shard_request *request);
    void *context; /* borrowed, for done */

    /* Result: 0; -EREMCHG this replica is not the leader, or lost the
     * leadership while the request was in flight; -ECANCELED the shard is
     * stopping; -EINVAL the request exceeds the maximum entry size; -ENOMEM
     * nothing was applied */
    int rc;
    /* n_ops results, in the order of the ops, borrowed until `done` returns.
     * `done` may take ownership of a result by replacing it with NULL. */
    Gabion__OpResult **results;

    struct buf *data;           /* private, like all below. Owned: packed ops */
    bool is_finish;             /* its only op is a TxnFinish */
    struct shard_request *next; /* in a queue */
};

/* A linearizable read. The caller provides the memory and keeps it valid until
 * `ready` has run. */
struct shard_read {
    /* Called exactly once, on any thread, possibly before shard_read() returns.
     * With `rc` 0, a reader taken from now on sees everything that was
     * acknowledged before shard_read(). Otherwise `rc` is -EREMCHG (this
     * replica is not the leader) or -ECANCELED. */
    void (*ready)(struct shard_read *read, int rc);
    void *context;             /* borrowed, for ready */
    struct shard *shard;       /* private, like all fields below */
    struct read_request check; /* leadership check with the other replicas */
    struct shard_read *next;   /* in the list of reads waiting for apply */
};

/* Resources shared by the shards of a node. All are borrowed. */
struct shard_host {
    struct raft_node *raft;
    struct read_check *reads;
    struct thread_pool *appliers;      /* apply entries */
    struct thread_pool *checkpointers; /* checkpoints and snapshots */
    struct thread_pool *installers;    /* fetch copies of databases */
    struct copy_source *copies; /* serves copies to other nodes; may be NULL */
};

/* A request to fetch a copy of the database. All pointers are borrowed. */
struct shard_fetch {
    const struct meta_shard_id *id;
    uint32_t node;        /* a node that has a copy; others may too */
    uint64_t applied_min; /* minimum applied index of the copy */
    const char *path;     /* destination */
    const atomic_bool *cancel;
    bool is_single_attempt; /* fail if no node has such a copy now */
};

struct shard_config {
    const struct shard_host *host; /* borrowed for the shard's lifetime */
    const char *path;              /* copied: the database */
    uint64_t cluster;
    struct meta_shard_id id; /* its shard is the number of the Raft group */
    int64_t created_ns; /* cluster creation time, for a new root directory */
    /* reference-counted: the cluster's initial map, for a new database of shard
     * 0; may be NULL */
    struct cluster_map *map;
    uint64_t wal_pages_max;    /* checkpoint above this; 0: 16384 */
    uint64_t snapshot_entries; /* between snapshots; 0:
                                  SHARD_SNAPSHOT_ENTRIES */

    /* As meta_admission_log_room(). Any thread; must return quickly. NULL: the
     * disk is never short of space. */
    uint64_t (*log_room)(void *context);
    uint64_t reserve; /* bytes of the disk that file data leaves free */

    struct meta_observer observer; /* of the ops; may be all zeros */

    /* Called on the apply thread after each transaction, once for each of its
     * entries, before the entry's requests complete. Must return quickly. May
     * be NULL. */
    void (*applied)(void *context, const Gabion__Batch *batch);

    /* Called when a directory's lease has blocked an op, or a read by one of
     * the shard's readers. Any thread; must return quickly. May be NULL. */
    void (*leased)(void *context, const struct meta_lease_conflict *leased);

    /* Called when the replica gains or loses the leadership in a term, in
     * order, on the apply thread. The commits of earlier leaders may not be
     * applied yet. May be NULL. */
    void (*led)(void *context, bool leads, uint64_t term);

    /* Fetch a copy of the database and verify it (copy_fetch.h). Blocks, on a
     * thread of host->installers, and retries until it succeeds or
     * *fetch->cancel is set (-ECANCELED). Errors, described in `msg`: those of
     * this node's disk. */
    int (*fetch)(void *fetch_context,
                 const struct shard_fetch *fetch,
                 struct errmsg *msg);
    void *fetch_context; /* borrowed, for fetch */
    void *context;       /* borrowed, for applied, leased and led */
};

/* Errors: -ENOMEM */
MUST_CHECK int shard_new(const struct shard_config *config,
                         struct shard **ret_shard);

/* Open the database, creating it if it does not exist, and join the Raft group.
 * The replica starts from the node's log or, if that has no state for it, from
 * `first` (raft_node_add()). A damaged database is not an error: the replica
 * joins once the database has been replaced. Errors, described in `msg`: those
 * of meta_db_open() and raft_node_add() */
MUST_CHECK int shard_start(struct shard *shard,
                           const struct raft_saved *first,
                           struct errmsg *msg);

/* Reject new requests and reads, wait for those in flight, and detach from the
 * Raft node. Does nothing if the shard was not started. */
void shard_stop(struct shard *shard);

/* Like shard_stop(), but also erase the replica from the node's log, because it
 * is no longer a member of its group. The caller removes the database. Errors:
 * -ECANCELED the shard was not started; those of raft_node_remove(), after
 * which the replica may still be in the log */
MUST_CHECK int shard_leave(struct shard *shard);

/* The shard must be stopped, or never have been started, and no thread may hold
 * the database. NULL is allowed. */
void shard_free(struct shard *shard);

/* Whether an error only means that the replica no longer leads, or is stopping.
 * The next leader then takes over the work. */
static inline bool shard_has_stepped_down(int rc)
{
    return rc == -EREMCHG || rc == -ECANCELED;
}

/* Submit a request. Errors are reported through its `done` callback. Any
 * thread. */
void shard_submit(struct shard *shard, struct shard_request *request);

/* Like shard_submit(), but runs the Raft node's next turn on this thread if it
 * can, which saves a wake-up. Callbacks of any shard and request may run in
 * that turn, so the caller must not hold a lock that one of them takes. */
void shard_submit_here(struct shard *shard, struct shard_request *request);

/* Submit one op and wait until it is applied. `*ret_error` is the op's result,
 * 0 or a positive errno. Errors: those of struct shard_request.rc */
MUST_CHECK int shard_run(struct shard *shard, Gabion__Op *op, int *ret_error);

/* Run an op without a session, whose body has the type `which`. Errors: those
 * of shard_run(), and the op's own */
MUST_CHECK int shard_run_op(struct shard *shard,
                            Gabion__Op__BodyCase which,
                            void *body);

/* Pause or resume the shard. During a pause requests wait in the queue; entries
 * already submitted to the log still complete. Any thread. */
void shard_pause(struct shard *shard, bool pauses);

/* During a pause, submit the TxnFinish ops that are in the queue now. */
void shard_pass_finishes(struct shard *shard);

/* End a pause, and submit the request before all that have waited. It fails
 * with -EREMCHG unless the replica has led without a break since the pause
 * began. */
void shard_resume_with(struct shard *shard, struct shard_request *request);

/* Whether no request is in flight in the log. */
bool shard_is_idle(struct shard *shard);

/* Begin a linearizable read. Any thread. */
void shard_read(struct shard *shard, struct shard_read *read);

/* Take a reader for the calling thread. The database is held open until
 * shard_reader_release(). Errors: -EREMCHG the database is not open; -EIO,
 * -ENOMEM */
MUST_CHECK int shard_reader_take(struct shard *shard,
                                 struct meta_reader **ret_reader);
void shard_reader_release(struct shard *shard, struct meta_reader *reader);

/* Evaluate `query(reader, ...)` with a reader that is taken for this call.
 * Errors: those of shard_reader_take() and of `query` */
#define SHARD_QUERY(replica, query, ...)                              \
    __extension__({                                                   \
        struct shard *query_shard = (replica);                        \
        struct meta_reader *query_reader;                             \
        int query_rc = shard_reader_take(query_shard, &query_reader); \
        if (query_rc == 0) {                                          \
            query_rc = (query)(query_reader, __VA_ARGS__);            \
            shard_reader_release(query_shard, query_reader);          \
        }                                                             \
        query_rc;                                                     \
    })

/* shard_hold() keeps the database open until shard_release(), or returns NULL
 * if it is not open. Long-running holders poll shard_must_release(), which is
 * true when the database must be released for replacement. */
struct meta_db *shard_hold(struct shard *shard);
void shard_release(struct shard *shard);
bool shard_must_release(struct shard *shard);

/* Report that the database is damaged, for the reason `why`. The replica stops
 * serving and leading at once and is fetched again from another one; a restart
 * of the node does not undo that. Failed page checksums have the same effect
 * without this call. Any thread; syncs a small file. */
void shard_report_damage(struct shard *shard, const char *why);

/* Whether the database is damaged and has not been replaced yet. */
bool shard_is_damaged(struct shard *shard);

/* This replica's view of the Raft group. Errors: those of raft_node_view() */
MUST_CHECK int shard_view(struct shard *shard, struct raft_view *ret_view);

/* The node of the presumed leader, or 0 if none is known. */
uint32_t shard_leader_node(struct shard *shard);

/* Whether the replica has so many entries to apply that, as the leader, it
 * would keep requests waiting. */
bool shard_is_lagging(struct shard *shard);

/* The bytes of the committed entries that have not reached the database's main
 * file. The free space of the disk does not show them yet. */
uint64_t shard_backlog_size(struct shard *shard);

/* Checkpoint the applied part of that backlog soon. */
void shard_store_backlog(struct shard *shard);

uint32_t shard_number(const struct shard *shard);

/* Index of the last entry applied. */
uint64_t shard_applied(struct shard *shard);

/* Count a read or a submission for the slot of `ino`, which may be any number;
 * 0 is ignored. Get that count since shard_new(). */
void shard_count_request(struct shard *shard, uint64_t ino);
uint64_t shard_slot_requests(const struct shard *shard, unsigned slot);

/* Counters since shard_new(). */
struct shard_stats {
    uint64_t entries; /* applied */
    uint64_t ops;     /* in the applied entries */
    uint64_t checkpoints;
    uint64_t snapshots;
    uint64_t installs;
};
void shard_get_stats(struct shard *shard, struct shard_stats *ret_stats);

/* The feature level of the database; 0 while it is closed. Any thread. */
uint32_t shard_feature_level(struct shard *shard);

/* Whether the database is open and has yet to reach the level. Any thread. */
bool shard_is_below(struct shard *shard, uint32_t feature_level);
