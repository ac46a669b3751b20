/* What the files of the block service share. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "common/log.h"
#include "common/thread/spin.h"
#include "common/thread/thread_pool.h"
#include "storaged/block/service/block_service.h"

struct block_service {
    struct block_store *store;     /* borrowed */
    struct read_ahead *ahead;      /* owned */
    uint64_t cluster;              /* id */
    uint32_t node;                 /* id */
    uint64_t incarnation;          /* of the data directory */
    struct background_gets *gets;  /* owned */
    struct thread_pool *transfers; /* owned: puts and gets */
    struct thread_pool *syncs;     /* owned: one thread */
    struct thread_pool *deletes;   /* owned */
    struct thread_pool *stats;     /* owned: one thread */
    struct thread_pool *admin;  /* owned: one thread for all other requests */
    int64_t slow_until_ms;      /* atomic: until then pollers do no puts */
    struct thread_pool *direct; /* owned: one thread for direct puts */
    atomic_uint n_direct;       /* puts in that pool */
    struct thread_pool *room;   /* owned: one thread that compacts urgently */
    atomic_bool is_making_room; /* that pool has a job without a put */
    block_service_stats_cb *send_stats; /* may be NULL */
    void *stats_context;                /* borrowed */
    _Atomic int64_t first_stats_ms; /* of the first NodeStats reply; 0: none */
    _Atomic uint64_t n_forgotten; /* calls of block_service_forget_history() */
    const _Atomic uint64_t *n_held_orphans; /* borrowed; may be NULL */
    void (*damaged)(void *context);         /* see block_service_on_damage() */
    void *damaged_context;                  /* borrowed */
    struct spin disk_spin;                  /* for small gets */
    struct log_limit refused;               /* limits warnings about requests */
    struct pool_job sync_job;    /* in `syncs` while there are waiters */
    pthread_mutex_t lock;        /* guards what follows */
    struct sync_waiter *waiters; /* owned: for the next sync */
    struct errmsg conf_warning;
};

/* The result and the error text that every reply contains. */
struct outcome {
    int rc;            /* 0 or negative errno */
    struct errmsg msg; /* "": the usual text of rc */
};

/* Return the `error` of a reply, and log a refused request. */
int32_t block_outcome_error(struct block_service *service,
                            const struct rpc_request *request,
                            const struct outcome *outcome);

/* Return the `detail` of a reply; borrowed from `outcome`. */
char *block_outcome_detail(struct outcome *outcome);

/* Errors, described in `msg`: -ESTALE the request is for another cluster */
MUST_CHECK int block_service_check_cluster(const struct block_service *service,
                                           uint64_t cluster,
                                           struct errmsg *msg);
