/* The background jobs of one replica of a shard. A job is a worker whose step
 * depends on whether the replica serves as the leader, and a queue of requests.
 *
 * Every step must end, however fast clients add work, or the job's other duties
 * starve. A loop therefore has a limit of time or ops, or is a shard_job_round.
 *
 * Life cycle: shard_job_new() for each job, then shard_jobs_start(),
 * shard_jobs_stop() and shard_jobs_free() for all, on one thread. The other
 * functions are thread-safe. */
#pragma once

#include "common/log.h"
#include "common/object_id.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "common/thread/worker.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"

constexpr unsigned SHARD_JOB_REQUESTS_MAX = 256;

/* The jobs of a replica, and what they use. All pointers are borrowed. */
struct shard_jobs {
    struct shard *shard;
    struct sessions *sessions;
    struct rpc_client *rpc;
    const struct cluster_view *view;
    struct instance_poll *instances;
    const struct deletion_window *deletions; /* may be NULL */
    struct object_copier *copier;            /* NULL disables rewriting */
    struct data_keys *keys;                  /* may be NULL */
    struct agreed_time *time;                /* NULL: the local clock */
    uint32_t node;                           /* this one */
    _Atomic uint64_t term; /* in which the replica serves as the leader, or 0 */

    /* Whether this node's disk has room for `size` more bytes. */
    bool (*has_room)(void *context, uint64_t size);
    /* Whether a mount may still cache what an applied entry has changed. */
    bool (*is_recalling)(void *context);
    /* Reply once that is over for the entries applied so far. Consumes `rpc`.
     */
    void (*reply_after_recalls)(void *context,
                                struct rpc_request *rpc,
                                const ProtobufCMessage *reply);
    void *context;

    int rc;                 /* of the first shard_job_new() that has failed */
    struct shard_job *last; /* private, owned */
};

/* Each callback gets the job's state, and all but `lead` may be NULL. */
struct shard_job_type {
    const char *name; /* as for worker_start(), like `pause_ms` */
    int64_t pause_ms;
    bool has_own_thread;
    size_t size; /* of the state, which begins with its struct shard_job */
    int (*init)(void *state);
    worker_step *lead;          /* the step while the replica serves */
    worker_step *follow;        /* the step otherwise */
    void (*stop)(void *state);  /* after the last step */
    void (*close)(void *state); /* also after `init` has failed */
};

struct shard_job_request {
    struct rpc_request *rpc; /* owned */
    int64_t arrived_ms;      /* clock_mono_ms() */
};

struct shard_job {
    struct shard_jobs *host; /* borrowed */
    struct shard *shard;     /* borrowed */
    struct worker worker;
    pthread_mutex_t lock; /* guards `requests`; the job may use it too */

    const struct shard_job_type *type;  /* private, like all below. Static */
    void *state;                        /* borrowed */
    struct shard_job *previous;         /* owned */
    struct shard_job_request *requests; /* owned: oldest first */
    size_t n_requests;
    size_t capacity;
};

/* Create a job, and return its state, which `jobs` owns. After an error it
 * returns NULL and sets `jobs->rc`: -ENOMEM; those of `init` */
void *shard_job_new(struct shard_jobs *jobs, const struct shard_job_type *type);

/* Add a second job on the state of `owner`. `job` is a member of that state. */
void shard_job_add(struct shard_job *owner,
                   struct shard_job *job,
                   const struct shard_job_type *type);

/* Errors: -EAGAIN a thread cannot be created; the caller stops the jobs */
MUST_CHECK int shard_jobs_start(struct shard_jobs *jobs);

/* Wait for the running steps. Call it before shard_stop(). */
void shard_jobs_stop(struct shard_jobs *jobs);
void shard_jobs_free(struct shard_jobs *jobs);

/* Whether the job is stopping, or the replica does not serve. It takes the
 * job's state, so it fits the `should_abort` of calls. */
bool shard_job_should_abort(void *state);

/* Return a new reference to the node's newest map. */
struct cluster_map *shard_job_map(const struct shard_job *job);

/* Queue a request, and wake the job. After an error the caller still owns it.
 * Waiting requests are redirected when the replica steps down or stops.
 * Errors: -ECANCELED the job is stopping; -EAGAIN the queue is full; -ENOMEM */
MUST_CHECK int shard_job_enqueue(struct shard_job *job,
                                 struct rpc_request *rpc);

/* Take the oldest requests, at most `n_max`, and return their number. */
size_t shard_job_take(struct shard_job *job,
                      size_t n_max,
                      struct shard_job_request *ret_requests);

/* Reply to all waiting requests that this replica is not the leader. */
void shard_job_redirect(struct shard_job *job);

/* A scan that covers all work that existed at its start, and ends although more
 * arrives. For one thread.
 *
 * A queue with marks is bounded by `next_mark`. A scan in the order of object
 * ids is bounded for each session, because each appends to its own range. */
struct shard_job_round {
    uint64_t next_mark;     /* this and later marks belong to the next round */
    struct object_id after; /* the scan of objects continues after this id */
    bool is_over;           /* that scan has ended */

    struct shard *shard;           /* private, like all below. Borrowed */
    struct object_id last;         /* of the shard, at the start */
    struct object_id session_last; /* when the scan reached its session */
};

/* Errors: those of shard_reader_take() and meta_read_last_object() */
MUST_CHECK int shard_job_round_begin(struct shard_job_round *round,
                                     struct shard *shard);

/* Update `after` and `is_over`. `last` is the last object of a full portion, or
 * NULL after a shorter one. Errors: those of shard_job_round_begin() */
MUST_CHECK int shard_job_round_advance(struct shard_job_round *round,
                                       const struct object_id *last);

/* Warn of a `failure` that the job will retry, at most once a minute for each
 * `limit`. Success and shard_has_stepped_down() are no failures. */
void shard_job_report(struct shard *shard,
                      struct log_limit *limit,
                      const char *failure,
                      int rc);
