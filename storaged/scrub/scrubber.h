/* Checks all blocks of a node against their checksums, again and again, each
 * time spread over the cluster's scrub_period.
 *
 * Blocks are read from the disk in the order of their places, as a disk likes
 * it. How far the pass has come is noted in the store's index, so that it goes
 * on after a restart, and is lost with it, as are the marks of the damaged
 * blocks. While others use the store the scrubber holds back.
 *
 * What is found damaged is marked (block_store_mark_damaged()) and stays
 * readable as far as it is; the inventory tells the shard, repair replaces it.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "storaged/block/block_store.h"
#include "storaged/state/cluster_view.h"

struct scrubber;

struct scrubber_config {
    struct block_store *store;       /* borrowed */
    const struct cluster_view *view; /* borrowed; only its map is used */

    /* Damage has been found. Must not block. */
    void (*found)(void *context);
    void *context; /* borrowed, for found */
};

/* Errors: -ENOMEM */
MUST_CHECK int scrubber_new(const struct scrubber_config *config,
                            struct scrubber **ret_scrubber);

/* Stopped or never started. NULL is allowed. */
void scrubber_free(struct scrubber *scrubber);

/* Errors: -EAGAIN no more threads */
MUST_CHECK int scrubber_start(struct scrubber *scrubber);

/* Does nothing when not started. */
void scrubber_stop(struct scrubber *scrubber);

/* Begin a pass over all blocks now, and do not spread it. Any thread. */
void scrubber_hurry(struct scrubber *scrubber);

struct scrub_state {
    bool is_running;     /* a pass is under way */
    bool is_hurried;     /* without being spread */
    uint64_t total;      /* bytes of blocks when it began */
    uint64_t done;       /* of them */
    uint64_t started_s;  /* clock_real_ns() / 10^9 of its beginning; 0: never */
    uint64_t finished_s; /* when the last one that came to its end did; 0 */
    uint64_t n_found; /* damaged blocks that it, or the last one, has found */

    /* Since the start of the process. */
    uint64_t checked_bytes;
    uint64_t n_damaged;
};

/* Any thread. */
void scrubber_get_state(struct scrubber *scrubber,
                        struct scrub_state *ret_state);
