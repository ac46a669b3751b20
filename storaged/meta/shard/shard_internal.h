/* Declarations shared by shard.c (lifecycle and the Raft group's callbacks),
 * shard_request.c (requests in flight), shard_apply.c (entries and reads),
 * shard_store.c (the database: holders, checkpoints, snapshots, copies),
 * shard_shrink.c (returning disk space), shard_purge.c (removing the remains of
 * a secret) and shard_repair.c (replacing a damaged database). */
#pragma once

#include <pthread.h>

#include "common/log.h"
#include "storaged/meta/query/reader_pool.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/sql/page_watch.h"

/* A log entry in flight. The concatenation of its requests' packed ops is one
 * Batch, because protobuf merges concatenated messages. */
struct entry {
    struct entry *next;  /* in shard->in_flight */
    struct shard *shard; /* borrowed */
    /* borrowed list, in order; NULL: they have completed */
    struct shard_request *requests;
    size_t n_ops;                      /* total over all requests */
    struct raft_submission submission; /* its data is owned */
    bool is_placed; /* the submission is done: it has an index and a term */
};

/* A role change reported by the Raft group. */
struct shard_role {
    bool leads;
    uint64_t term;
};

/* The state of shard_shrink.c. */
struct shard_shrink {
    bool is_due;         /* checkpoint_task is to take a step */
    bool is_done;        /* the files are as small as they get */
    uint64_t trim_index; /* as in raft_machine.quiet */
};

struct shard {
    struct shard_config config; /* its path is `path` */
    char *path;                 /* owned */
    uint64_t applied;           /* atomic: index of the last entry applied */

    pthread_mutex_t lock;      /* guards what follows */
    bool is_started;           /* part of the group, not stopping */
    bool leads;                /* according to the last reported role */
    bool is_paused;            /* nothing leaves the queue for the log */
    bool is_checkpoint_wanted; /* by shard_store_backlog() */
    uint64_t pause_term;       /* in which the latest pause began */
    /* An entry could not be applied. No later entry may be applied until the
     * group has restarted the replica. */
    bool has_failed;
    uint64_t term;               /* of the last reported role */
    struct shard_request *queue; /* borrowed, linked: not in an entry yet */
    struct shard_request **queue_end;
    struct entry *in_flight; /* owned, linked, in the order of submission */
    size_t n_in_flight;
    /* owned array of entries to apply, with their data; data is NULL if an
     * entry has nothing to apply */
    struct log_entry *committed;
    size_t n_committed;
    size_t committed_capacity;
    _Atomic uint64_t committed_bytes; /* of their data; read without the lock */
    struct shard_role *roles;         /* owned array: to report to config.led */
    size_t n_roles;
    size_t roles_capacity;
    struct shard_read *reads; /* borrowed list: waiting for apply */
    size_t n_reads;           /* reads in progress */
    pthread_cond_t read_end;  /* n_reads has fallen to 0 */
    struct shard_stats stats;
    uint64_t since_entries;  /* applied since the last snapshot request */
    uint64_t since_bytes;    /* size of those entries */
    uint64_t unstored_bytes; /* of entries applied since the last checkpoint */
    struct shard_shrink shrink;

    pthread_mutex_t store_lock;  /* guards what follows; taken after `lock` */
    pthread_cond_t store_idle;   /* n_holders has fallen to 0 */
    struct meta_db *db;          /* owned; NULL: closed */
    struct reader_pool *readers; /* owned, of db */
    size_t n_holders;

    struct pool_task apply_task;      /* applies committed entries */
    struct pool_task checkpoint_task; /* checkpoints and snapshots */
    struct pool_task install_task;    /* fetches a copy */
    /* Used by the apply thread only. */
    uint64_t reported_term;    /* term last passed to config.led */
    bool reported_leads;       /* role last passed to config.led */
    int64_t applying_since_ms; /* when this run of the task began */

    /* Bytes of the entries applied since shard_shrink() last had the log
     * trimmed. */
    _Atomic uint64_t log_growth;
    /* atomic; set under store_lock: no new hold on the database is allowed */
    bool is_wanted;
    atomic_bool is_suspended; /* apply_task leaves the database alone */
    /* checkpoint_task only: pages have been released since the last checkpoint
     */
    bool has_released;
    atomic_bool cancels;     /* aborts the install */
    int64_t checkpointed_ms; /* checkpoint_task only: when one was last due */
    struct {
        uint64_t index; /* minimum applied index; 0: no copy is needed */
        uint32_t node;  /* node to fetch from */
    } install;          /* guarded by lock */

    struct {
        struct raft_purge log; /* the latest one that was found to be due */
        bool is_log_done;
        int64_t next_ms; /* no step is taken before */
    } purge;             /* checkpoint_task only */

    _Atomic uint64_t slot_requests[METADATA_SLOTS];

    struct page_watch *watch; /* owned: of the database */
    /* Starting thread only: the minimum applied index, from `expect` in
     * raft_machine. */
    uint64_t expected;
    atomic_bool is_damaged;
    atomic_bool is_repairing; /* repair_task owns the database's files */
    struct pool_task repair_task;
    uint64_t repair_index; /* repair_task only: the log's snapshot index */
    struct log_limit repair_log_limit; /* repair_task only */
};

/* ---- shard_request.c ---- */

/* Pack queued requests into entries, up to the in-flight limit, and submit
 * them. Call with no locks held. */
void shard_propose(struct shard *shard);

/* Complete all queued and in-flight requests with `rc`, because the shard has
 * lost the leadership or is stopping. Call with no locks held. */
void shard_end_all(struct shard *shard, int rc);

/* An entry has been applied. If this replica submitted it, complete its
 * requests with these results. Call with no locks held. */
void shard_end_applied(struct shard *shard,
                       uint64_t index,
                       uint64_t term,
                       Gabion__OpResult **results);

/* ---- shard_apply.c ---- */

/* The body of apply_task. */
void shard_apply(struct pool_task *task);

/* Queue committed entries, or a role change, for the apply thread. Errors:
 * -ENOMEM */
MUST_CHECK int shard_queue_committed(struct shard *shard,
                                     const struct log_entry *entries,
                                     size_t n);
MUST_CHECK int shard_queue_role(struct shard *shard, bool leads, uint64_t term);

/* Complete a list of reads linked by `next`. Call with no locks held. */
void shard_end_reads(struct shard_read *read, int rc);

/* Discard everything queued for the apply thread. Waiting reads fail with
 * -EREMCHG. */
void shard_drop_queues(struct shard *shard);

/* Handle an entry that cannot be applied: discard the queues, accept nothing
 * more, and have the replica taken out of service. */
void shard_fail(struct shard *shard, const char *why);

/* Keep apply_task off the database during a long write of checkpoint_task. It
 * would otherwise wait on a thread that also serves other shards. */
void shard_suspend(struct shard *shard);
void shard_resume(struct shard *shard);

/* ---- shard_store.c ---- */

/* Open the database, creating it if it does not exist. Errors: those of
 * meta_db_open() */
MUST_CHECK int shard_store_open(struct shard *shard, struct errmsg *msg);

/* Wait until no thread holds the database, and close it. It may already be
 * closed. Errors: those of meta_db_flush(); it is closed nevertheless, and has
 * applied less than shard_applied() */
int shard_store_close(struct shard *shard);

/* Whether enough has been applied since the last snapshot. `log_limit` is that
 * of shard_log_limit(), which may wait for the disk. */
bool shard_is_snapshot_due_locked(const struct shard *shard,
                                  uint64_t log_limit);

/* shard_shrink.c: whether the write-ahead log needs a checkpoint. */
bool shard_is_wal_full(const struct shard *shard, struct meta_db *db);

/* The bodies of checkpoint_task and install_task. */
void shard_checkpoint(struct pool_task *task);
void shard_install(struct pool_task *task);

/* ---- shard_shrink.c ---- */

/* The bytes that the free space allows each log; UINT64_MAX: it is ample. */
uint64_t shard_log_limit(const struct shard *shard);

/* Checkpoint. While space is short, also truncate a large WAL, whose file would
 * keep its greatest size. Errors: those of meta_db_checkpoint() */
MUST_CHECK int shard_reset_wal(struct shard *shard, struct meta_db *db);

/* raft_machine.quiet; the context is the shard. */
void shard_note_quiet(void *context, uint64_t trim_index);

/* In checkpoint_task: take a step of returning disk space, if one is due. The
 * database is then durable up to `*ret_trim_index`, which all members have
 * stored, or that is 0. Errors: those of meta_db_checkpoint() */
MUST_CHECK int shard_shrink(struct shard *shard,
                            struct meta_db *db,
                            uint64_t *ret_trim_index);

/* ---- shard_purge.c ---- */

/* In checkpoint_task, with no hold on the database: take a step of a purge
 * (meta_purge.h), if one is due. A failure is logged, and retried. */
void shard_purge(struct shard *shard);

/* ---- shard_repair.c ---- */

/* page_watch_cb; the context is the shard. */
void shard_note_damage(void *context, const char *why);

/* Like shard_store_open(), for a database that must have applied `applied_min`.
 * Additional error: -EUCLEAN it is damaged, and repair_task has been posted */
MUST_CHECK int shard_repair_open(struct shard *shard,
                                 uint64_t applied_min,
                                 struct errmsg *msg);

/* The body of repair_task. */
void shard_repair(struct pool_task *task);
