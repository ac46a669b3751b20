/* Private to stripe_log.c, log_object.c and log_copy.c. */
#pragma once

#include "common/thread/lock_guard.h"

#include "client/data/stripe_log.h"

enum stripe_state {
    STRIPE_FILLING,
    STRIPE_READY,
    STRIPE_QUEUED,
    STRIPE_STORED,
    STRIPE_FAILED,
};

struct stripe {
    struct pool_job job TRANSIENT;       /* first, so that run() can cast it */
    struct log_object *object TRANSIENT; /* borrowed; counted while QUEUED */
    uint32_t index TRANSIENT;            /* in the object */
    enum stripe_state state TRANSIENT;   /* guarded by the object's lock */
    struct buf *buf TRANSIENT;           /* counted; may be NULL once STORED */
    size_t length TRANSIENT;             /* bytes in use */
    int64_t queued_ms TRANSIENT; /* when it was queued, clock_mono_ms() */
    int rc TRANSIENT;            /* FAILED: why */
};

void log_stripe_free(struct stripe *stripe);

/* Pass the stripe to the I/O threads. Its object's lock is held. */
void log_stripe_queue_locked(struct stripe *stripe);
