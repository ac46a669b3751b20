/* What the files of a shard share: shard.c (life, and the Raft group's side),
 * shard_request.c (requests on their way), shard_apply.c (entries and reads),
 * shard_store.c (the database: who holds it, checkpoints, snapshots, copies),
 * shard_repair.c (replacing a damaged database). */
#pragma once

#include <pthread.h>

#include "common/log.h"
#include "storaged/meta/query/reader_pool.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/sql/page_watch.h"

/* Requests on their way through the log: their packed ops, one after another,
 * are one Batch, since that is how protobuf merges messages. */
struct entry {
    struct entry *next;                /* in shard->in_flight */
    struct shard *shard;               /* borrowed */
    struct shard_request *requests;    /* borrowed, linked, in order; NULL: they
                                          have been ended */
    size_t n_ops;                      /* of the requests together */
    struct raft_submission submission; /* its data is owned */
    bool is_placed; /* the submission is done: it has an index and a term */
};

/* A role that the group has told of. */
struct shard_role {
    bool leads;
    uint64_t term;
};

struct shard {
    struct shard_config config; /* its path is `path` */
    char *path;                 /* owned */
    uint64_t applied;           /* atomic: index of the last entry applied */

    pthread_mutex_t lock; /* guards what follows */
    bool is_started;      /* part of the group, not stopping */
    bool leads;           /* by the last role told */
    bool is_paused;       /* nothing leaves the queue for the log */
    bool has_failed; /* an entry has not been applied: none of those after it
                        may be, until the group has started the replica anew */
    uint64_t term;   /* of that role */
    struct shard_request *queue; /* borrowed, linked: not in an entry yet */
    struct shard_request **queue_end;
    struct entry *in_flight; /* owned, linked, in the order of submission */
    size_t n_in_flight;
    struct log_entry *committed; /* owned array: to be applied, with their data;
                                    with data NULL: where nothing is applied */
    size_t n_committed;
    size_t committed_capacity;
    struct shard_role *roles; /* owned array: to be told to config.led */
    size_t n_roles;
    size_t roles_capacity;
    struct shard_read *reads; /* borrowed, linked: wait for applying */
    size_t n_reads;           /* begun and not ended */
    pthread_cond_t read_end;  /* n_reads has fallen to 0 */
    struct shard_stats stats;
    uint64_t since_entries; /* applied since the last snapshot was asked for */
    uint64_t since_bytes;   /* data of these */

    pthread_mutex_t store_lock;  /* guards what follows; after `lock` */
    pthread_cond_t store_idle;   /* nobody holds it any more */
    struct meta_db *db;          /* owned; NULL: closed */
    struct reader_pool *readers; /* owned, of db */
    size_t n_holders;

    struct task apply_task;   /* what has been committed */
    struct task keeper_task;  /* checkpoints and snapshots */
    struct task install_task; /* fetches a copy */
    uint64_t told_term;       /* the apply thread's: of what config.led was told
                                 last */
    bool told_leads;          /* the same */
    bool is_wanted;      /* atomic; set under store_lock: nobody may begin to
                            hold the database */
    atomic_bool cancels; /* the install gives up */
    struct {
        uint64_t index; /* the copy must have applied; 0: none is wanted */
        uint32_t node;  /* from there */
    } install;          /* guarded by lock */

    struct page_watch *watch; /* owned: of the database */
    uint64_t expected;        /* the starting thread's: see raft_machine */
    atomic_bool is_damaged;
    atomic_bool is_repairing; /* repair_task has the database's files */
    struct task repair_task;
    uint64_t repair_index;              /* repair_task's: the log's snapshot */
    struct log_limit repair_complaints; /* repair_task's */
};

/* ---- shard_request.c ---- */

/* End requests that are linked by next, without locks. */
void shard_end_requests(struct shard_request *request, int rc);

/* Put waiting requests into entries, as far as may be in flight, and submit
 * these. Without locks. */
void shard_propose(struct shard *shard);

/* All requests, waiting and in flight, end with `rc`: the shard does not lead
 * any more, or stops. Without locks. */
void shard_end_all(struct shard *shard, int rc);

/* An entry has been applied: end the requests that wait for it, if it is one of
 * ours, with these results. Without locks. */
void shard_end_applied(struct shard *shard,
                       uint64_t index,
                       uint64_t term,
                       Gabion__OpResult **results);

/* ---- shard_apply.c ---- */

/* The body of apply_task. */
void shard_apply(struct task *task);

/* Queue what the group has committed, or a role. Errors: -ENOMEM */
MUST_CHECK int shard_queue_committed(struct shard *shard,
                                     const struct log_entry *entries,
                                     size_t n);
MUST_CHECK int shard_queue_role(struct shard *shard, bool leads, uint64_t term);

/* End reads that are linked by next, without locks. */
void shard_end_reads(struct shard_read *read, int rc);

/* Forget what is queued; reads that wait end with -EREMCHG. */
void shard_drop_queues(struct shard *shard);

/* An entry cannot be applied: drop the queues, take nothing more, and have the
 * replica taken out. */
void shard_fail(struct shard *shard, const char *why);

/* ---- shard_store.c ---- */

/* Open the database, made when it is not there. Errors as meta_db_open(). */
MUST_CHECK int shard_store_open(struct shard *shard, struct errmsg *msg);

/* Wait until nobody holds it, and close it. It may be closed. */
void shard_store_close(struct shard *shard);

/* Whether enough has been applied since the last snapshot. */
bool shard_is_snapshot_due_locked(const struct shard *shard);

/* The bodies of keeper_task and install_task. */
void shard_keep(struct task *task);
void shard_install(struct task *task);

/* ---- shard_repair.c ---- */

/* page_watch_cb; the context is the shard. */
void shard_note_damage(void *context, const char *why);

/* As shard_store_open(), for a database that must have applied `applied_min`.
 * Errors: also -EUCLEAN it is damaged, and repair_task has been posted */
MUST_CHECK int shard_repair_open(struct shard *shard,
                                 uint64_t applied_min,
                                 struct errmsg *msg);

/* The body of repair_task. */
void shard_repair(struct task *task);
