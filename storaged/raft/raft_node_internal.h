/* Internals shared by the files of raft_node.
 *
 *   raft_node.c    life cycle, and the functions that other threads call
 *   raft_turn.c    the raft thread: turns, timers, the peers' messages
 *   raft_replica.c one replica on the raft thread: its group's callbacks are
 *                  queued and delivered in order
 *   raft_writer.c  the log thread
 *   raft_restart.c adding and removing replicas; the restart thread
 *
 * Locks. None is taken while another is held, except inbox.lock inside
 * log_lock:
 *   inbox.lock      the input queued for the raft thread
 *   table_lock      the table of replicas, as other threads see it
 *   writer.lock     the turn passed between the raft thread and the log thread
 *   log_lock        the log; held during log operations
 *   restarter.lock  the work queued for the restart thread */
#pragma once

#include <pthread.h>
#include <stddef.h>
#include <sys/queue.h>

#include "cluster/validate/validate.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/thread/worker.h"
#include "storaged/raft/log/raft_log.h"
#include "storaged/raft/raft_group.h"
#include "storaged/raft/raft_idle.h"
#include "storaged/raft/raft_node.h"

/* ------------------------------------------------------------------- writing
 */

enum log_item_kind {
    LOG_ITEM_WRITE,
    LOG_ITEM_FORGET, /* erase the group's replica */
    LOG_ITEM_NOTHING /* a barrier: completes after all earlier items */
};

/* A job that the raft thread runs once and then reports as done. */
struct node_job {
    /* Runs on the raft thread. Returns whether the job is done; if not, other
     * code calls node_job_done() later. */
    bool (*run)(struct raft_node *node, struct node_job *job);
    uint32_t group;
    int rc;

    bool is_done;          /* guarded by inbox.lock */
    struct node_job *next; /* private */
};

struct log_item {
    enum log_item_kind kind;
    uint32_t group;
    uint64_t start_id; /* of the replica, for LOG_ITEM_WRITE */
    /* borrowed: the job waiting for this item, or NULL */
    struct node_job *job;
    struct raft_write write;   /* its pointers are not used */
    struct log_entry *entries; /* owned, write.n_entries, with their data */
    size_t capacity;           /* of entries */
    struct raft_snapshot_ref *pointer; /* owned: write.snapshot; or NULL */
};

/* The items that one transaction writes. */
struct log_batch {
    struct log_item *items; /* owned */
    size_t n_items;
    size_t capacity;
    int rc; /* once it is done */
};

struct log_writer {
    struct worker worker;
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t idle;
    bool has_batch; /* the log thread owns `turn` */
    struct log_batch batch;
    int64_t shrink_ms; /* log thread only: earliest time to shrink the log */
    int64_t flush_ms;  /* log thread only: when to flush it; 0: not needed */
    struct metric_calls syncs; /* atomic: turns that have written */
};

/* ------------------------------------------------------------------ replicas
 */

enum replica_state {
    REPLICA_STARTING, /* in raft_node_add() */
    REPLICA_RUNNING,
    REPLICA_FAILED,     /* waits for due_ms and for writes in flight */
    REPLICA_RESTARTING, /* handled by the restart thread */
};

enum handover_kind {
    HANDOVER_APPLY,
    HANDOVER_INSTALL,
    HANDOVER_ROLE,
};

/* A queued callback from a group that its state machine has not received
 * yet. */
struct handover {
    enum handover_kind kind;
    size_t n_entries;                  /* apply: the next ones of `entries` */
    struct raft_snapshot_ref *pointer; /* install: owned */
    uint64_t from;                     /* install */
    uint32_t node;                     /* install */
    enum group_role role;
    uint64_t term; /* of the role */
};

struct node_replica {
    struct raft_node *node;
    uint32_t group;
    const struct raft_machine *machine; /* borrowed */
    void *context;                      /* borrowed, for machine */
    enum replica_state state;
    struct raft_group *raft; /* owned; when it runs */
    struct raft_idle idle;   /* the clock of `raft` */
    uint64_t start_id;       /* id of this start; unique on the node */
    /* running: time of the next tick; failed: of the restart */
    uint64_t due_ms;
    /* failed: the turn that must complete before the restart */
    uint64_t barrier;
    uint64_t stored;          /* all writes up to this serial are durable */
    uint64_t persisted;       /* last serial reported to the group as durable */
    uint64_t period_begin_ms; /* of the period that may turn out quiet */
    uint64_t period_bytes;    /* committed since then */
    uint64_t paused_at;       /* the commit index during the last pause */
    /* negative errno if a callback has failed */
    int broken;
    bool is_touched; /* was stepped in this turn */
    /* removal job that waits for the restart to end */
    struct node_job *leaving;

    struct handover *handovers; /* owned */
    size_t n_handovers;
    size_t handovers_capacity;
    struct log_entry *entries; /* owned, with their data */
    size_t n_entries;
    size_t entries_capacity;

    struct raft_view view;  /* guarded by table_lock */
    bool has_view;          /* guarded by table_lock */
    bool wants_fail;        /* guarded by table_lock */
    struct errmsg fail_why; /* guarded by table_lock */

    struct errmsg last_logged; /* what was logged last */
    struct log_limit warning_limit;

    /* The restart thread owns these members while the replica restarts. */
    struct node_job restarted; /* its `rc` is that of the restart */
    struct raft_saved saved;
    uint64_t applied;
    struct errmsg why;
    STAILQ_ENTRY(node_replica) restart_link;
};

/* ---------------------------------------------------------------------- node
 */

/* A peer and the messages queued for it in this turn. */
struct node_peer {
    uint32_t node;
    Gabion__RaftMessage **messages; /* owned */
    size_t n_messages;
    size_t capacity;
};

enum node_state {
    NODE_NEW,
    NODE_RUNNING,
    NODE_STOPPING,
    NODE_STOPPED,
};

struct node_frame {
    Gabion__RaftFrame *frame; /* owned */
    struct node_frame *next;
};

/* The input queued for the raft thread. */
struct node_input {
    struct node_frame *frames; /* owned */
    struct node_frame **frames_end;
    struct raft_submission *submissions; /* borrowed */
    struct raft_submission **submissions_end;
    struct node_job *jobs; /* borrowed */
    struct node_job **jobs_end;
    bool has_failures; /* some replica has wants_fail set */
    bool has_batch;    /* the log thread is done */
    bool log_failed;   /* another thread has seen the log fail */
};

struct node_inbox {
    pthread_mutex_t lock; /* guards what follows */
    pthread_cond_t wake;  /* wakes the raft thread */
    pthread_cond_t done;  /* wakes threads that wait for jobs */
    bool is_waiting;      /* the raft thread is waiting on `wake` */
    int64_t wait_end_ms;  /* when that wait ends */
    bool is_claimed;      /* a thread runs a turn, or is about to */
    enum node_state state;
    struct node_input input;
};

struct log_restarter {
    struct worker worker;
    pthread_mutex_t lock;                 /* guards what follows */
    bool wants_log;                       /* the log must be reopened */
    STAILQ_HEAD(, node_replica) replicas; /* borrowed: to be restarted */
};

struct raft_node {
    struct raft_node_config config; /* path points to `path` */
    char *path;                     /* owned */
    uint64_t leader_grid_ms;        /* timers fire at multiples of these */
    uint64_t grid_ms;

    struct node_inbox inbox;
    struct log_writer writer;
    struct log_restarter restarter;

    pthread_mutex_t log_lock; /* guards the log */
    struct raft_log *log;     /* owned; NULL: failed, not open again yet */

    pthread_mutex_t table_lock; /* the raft thread changes the table with the
                                   lock, and reads it without */
    /* signaled, with table_lock, when a replica's view changes */
    pthread_cond_t view_changed;
    struct node_replica **replicas; /* owned, by ascending group */
    size_t n_replicas;
    size_t replicas_capacity;
    /* Guarded by table_lock, by group: see raft_node_heard_leader(). */
    struct {
        uint32_t node;
        int64_t until_ms;
    } heard[SHARDS_MAX];

    pthread_t thread; /* the raft thread */

    /* Only the thread that runs a turn uses the members below. */
    uint64_t now_ms;
    uint64_t next_due_ms; /* lower bound of all replicas' due_ms */
    uint64_t next_start_id;
    uint64_t n_batches;    /* handed to the log thread */
    bool is_writing;       /* the last of them is not done yet */
    bool is_withholding;   /* an overloaded replica has unreported writes */
    uint64_t loaded_bytes; /* of entries read from the log in this turn */
    /* all replicas are stopped until the log is reopened */
    bool log_failed;
    uint64_t log_due_ms;      /* when to reopen the log; 0: not scheduled */
    struct node_job reopened; /* its rc is that of the opening */
    struct log_limit failure_log_limit;
    struct log_limit reopen_log_limit; /* used by the restart thread */
    struct log_batch gathering;        /* for the next turn of the log thread */
    struct node_peer *peers;           /* owned */
    size_t n_peers;
    /* jobs to report as done at the end of the turn */
    struct node_job *finished;
};

/* The failure reason of replicas when the log fails. It is logged once, not for
 * each replica. */
#define NODE_LOG_HAS_FAILED "the Raft log has failed"

/* raft_node.c */

/* Put a job into the inbox and wait until it is done. If the node has not been
 * started, run the job directly. Returns the job's rc, or -ECANCELED after a
 * stop. */
int node_run_job(struct raft_node *node, struct node_job *job);
/* Put a job into the inbox without waiting. After a stop the job is dropped. */
void node_post_job(struct raft_node *node, struct node_job *job);
/* Complete a job with `rc`. Its waiter is notified at the end of the turn. Raft
 * thread only. */
void node_job_done(struct raft_node *node, struct node_job *job, int rc);
/* Wake the raft thread if it waits, unless a claimed turn is yet to end.
 * inbox.lock is held. */
void node_wake_locked(struct raft_node *node);
/* Notify the raft thread that the log has failed. The caller holds log_lock, so
 * the notification arrives before the log is reopened. */
void node_notify_log_failed(struct raft_node *node);
void node_input_init(struct node_input *input);

/* raft_turn.c */
void *node_raft_thread(void *arg);
/* Queue a group's message for another node, and take ownership of it. */
void node_queue_message(struct raft_node *node,
                        uint32_t peer,
                        Gabion__RaftMessage *message);
/* Wake the threads that wait for finished jobs. */
void node_notify_finished(struct raft_node *node);
/* Finish the pending writes. The raft thread must have exited. */
void node_finish_writing(struct raft_node *node);
/* Fail all input in the inbox with -ECANCELED. The raft thread must have
 * exited. */
void node_cancel_input(struct raft_node *node);
/* Schedule the raft thread's timer for the replica's due_ms. */
void node_note_due(const struct node_replica *replica);

/* raft_replica.c: called on the raft thread, or before it starts. */

/* Return the replica of `group`, or NULL if there is none. */
struct node_replica *node_find(struct raft_node *node, uint32_t group);
/* Start the group from the loaded state.
 * Errors, described in `msg`: those of raft_group_new() */
MUST_CHECK int replica_begin(struct node_replica *replica,
                             const struct raft_saved *saved,
                             uint64_t applied,
                             struct errmsg *msg);
/* Call after each raft_group call, with its result. An errno that is not a
 * refusal (raft_group.h) fails the replica. */
void replica_after(struct node_replica *replica, int rc);

/* The time to pass to the replica's group. */
uint64_t replica_now_ms(const struct node_replica *replica);
/* Publish the view and deliver the queued callbacks to the state machine. */
void replica_deliver(struct node_replica *replica);
/* Stop the replica after a failure. It will be restarted. */
void replica_fail(struct node_replica *replica, const char *why);
/* Mark a replica that is not running as failed, log the reason, and schedule
 * its restart. Does not notify the state machine. */
void replica_wait(struct node_replica *replica, const char *why);
/* Free the group and the queued callbacks without notifying the state
 * machine. */
void replica_halt(struct node_replica *replica);
void replica_free(struct node_replica *replica);

/* raft_memory.c: called on the raft thread, or before it starts. */

/* Keep the groups' applied entries within config.memory. */
void node_release_entries(struct raft_node *node);
/* raft_group_ops.load; the context is the replica. */
struct buf *replica_load(void *context, const struct log_entry *entry);
/* Whether a running replica must not acknowledge entries for now. */
bool replica_is_overloaded(const struct node_replica *replica);
/* Count a committed entry, and call machine->quiet() after a quiet period. */
void replica_count_commit(struct node_replica *replica,
                          const struct log_entry *entry);
void replica_report_quiet(struct node_replica *replica);

/* raft_writer.c */
MUST_CHECK int writer_start(struct raft_node *node);

/* Add to the turn that is being gathered. Raft thread. Errors: -ENOMEM */
MUST_CHECK int writer_add(struct node_replica *replica,
                          const struct raft_write *write);
MUST_CHECK int writer_add_job(struct raft_node *node,
                              enum log_item_kind kind,
                              struct node_job *job);
/* Drop a replica's writes that have not been passed to the log thread yet. */
void writer_purge(struct raft_node *node, uint64_t start_id);
/* Pass the gathered turn to the log thread, unless that thread is busy. */
void writer_submit(struct raft_node *node);
/* Take back the finished turn, writer.turn. The caller must clear it. */
void writer_take(struct raft_node *node);
void log_batch_clear(struct log_batch *batch);
void log_batch_free(struct log_batch *batch);

/* raft_restart.c */
MUST_CHECK int restarter_start(struct raft_node *node);

/* Request the restart of a failed replica. Raft thread only. */
void restarter_restart(struct node_replica *replica);
void restarter_open_log(struct raft_node *node);
