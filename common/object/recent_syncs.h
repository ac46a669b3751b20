/* The latest successful SYNC of each node. A SYNC covers all earlier puts, so
 * objects that were written before it need none of their own. That matters
 * while a stream goes on, because each SYNC then costs the disk a flush.
 * Thread-safe. */
#pragma once

#include <pthread.h>
#include <stdint.h>

constexpr unsigned RECENT_SYNCS_MAX = 64;

struct node_sync {
    uint32_t node;
    uint64_t instance; /* of the node's process */
    uint64_t mark;     /* objio_mark() before it was sent */
    int64_t end_ms;    /* clock_mono_ms() */
};

struct recent_syncs {
    _Atomic uint64_t last_mark; /* see objio_mark() */
    pthread_mutex_t lock;
    struct node_sync syncs[RECENT_SYNCS_MAX]; /* by node; ids may collide */
};

void recent_syncs_init(struct recent_syncs *recent);
void recent_syncs_close(struct recent_syncs *recent);

void recent_syncs_add(struct recent_syncs *recent, struct node_sync sync);

/* Whether a SYNC has just covered the puts that this instance of the node had
 * acknowledged before `mark` was taken. */
bool recent_syncs_cover(struct recent_syncs *recent,
                        uint32_t node,
                        uint64_t instance,
                        uint64_t mark);
