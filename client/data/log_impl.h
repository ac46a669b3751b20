/* Private to stripe_log.c, log_object.c and log_copy.c. */
#pragma once

#include <pthread.h>

#include "common/thread/lock_guard.h"

#include "client/data/stripe_log.h"

enum stripe_state {
    STRIPE_FILLING,
    STRIPE_READY,
    STRIPE_QUEUED,
    STRIPE_STORED,
    STRIPE_FAILED,
};

/* Whether stored stripes stay in memory. */
enum log_keeping {
    LOG_KEPT,   /* while the object is small and memory is not scarce */
    LOG_PINNED, /* while the object is small */
    LOG_RELEASED,
};

struct stripe {
    struct pool_job job;       /* first, so that run() can cast it */
    struct log_object *object; /* borrowed; counted while QUEUED */
    uint32_t index;            /* in the object */
    enum stripe_state state;   /* guarded by the object's lock */
    struct buf *buf;           /* counted; may be NULL once STORED */
    size_t length;             /* bytes in use */
    int64_t queued_ms;         /* when it was queued, clock_mono_ms() */
    int rc;                    /* FAILED: why */
};

struct log_object {
    struct source source;         /* its refs are the object's */
    const struct log_env *env;    /* borrowed until synced */
    pthread_mutex_t lock;         /* guards all below */
    pthread_mutex_t sync_lock;    /* one sync at a time; before `lock` */
    pthread_cond_t stored;        /* a stripe is no longer QUEUED */
    struct object_writer *writer; /* owned; NULL once synced */
    struct stripe **stripes;      /* owned, each owned */
    size_t n_stripes;             /* the last ones may be empty */
    uint64_t size;                /* bytes appended */
    size_t n_queued;              /* stripes QUEUED */
    size_t n_unstored;            /* stripes not STORED */
    _Atomic bool is_synced;       /* all that is stored is durable */
    _Atomic bool needs_copy;
    enum log_keeping keeping;
    struct log_object *copy; /* counted, or NULL; for the flushing thread */
    _Atomic bool committed;  /* the shard knows it */
    uint32_t tag;            /* see log_object_set_tag() */
    _Atomic int *put_error;  /* see log_object_new() */
};

void log_stripe_free(struct stripe *stripe);

/* Pass the stripe to the I/O threads. Its object's lock is held. */
void log_stripe_queue_locked(struct stripe *stripe);
