/* Combines the Inspect queries of concurrent threads into one RPC per shard.
 *
 * A query is sent at once if no RPC to its shard is in flight. Otherwise it
 * waits for that RPC, and is then sent with all queries that have arrived
 * meanwhile. Every query is thus sent after its call began, and sees all
 * earlier changes. A slow RPC delays other queries by a few milliseconds only.
 *
 * All functions are thread-safe. */
#pragma once

#include <pthread.h>
#include <sys/queue.h>

#include "client/ledger/handover_marks.h"
#include "client/meta/meta_client.h"

struct inspect_shard {
    /* Those in state WAITER_QUEUED. */
    TAILQ_HEAD(, inspect_waiter) waiters TRANSIENT;
    unsigned n_in_flight TRANSIENT;
};

/* All members are private. */
struct inspect_queue {
    struct meta_client *meta TRANSIENT; /* borrowed */
    pthread_mutex_t lock; /* guards `shards` and the waiters' states */
    struct inspect_shard shards[SHARDS_MAX] TRANSIENT;
};

/* `meta` is borrowed. The queue needs no closing. */
void inspect_queue_init(struct inspect_queue *queue, struct meta_client *meta);

/* As meta_client_inspect() with this one query, whose error is returned too.
 * The caller frees `*ret_info`, which is NULL after an error. */
MUST_CHECK int inspect_queue_run(struct inspect_queue *queue,
                                 Gabion__InodeQuery *query,
                                 Gabion__InodeInfo **ret_info);
