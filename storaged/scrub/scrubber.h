/* Repeatedly verifies all blocks of a node against their checksums. Each pass
 * is spread over the cluster's scrub_period.
 *
 * Blocks are read in place order, which is sequential on the disk. The progress
 * of a pass is saved in the store's index, so the pass resumes after a restart.
 * If the index is lost, so are the progress and the marks of damaged blocks.
 * The disk's scheduler paces the reads (disk_scheduler.h).
 *
 * A damaged block is marked (block_store_mark_damaged()), and its intact parts
 * stay readable. The damage_notifier reports it to the shard, and repair
 * replaces it. If no file needs it, later passes skip it.
 *
 * The scrubber also counts the disk's errors (disk_errors.h). When they
 * accumulate, it begins a pass that is not spread over the period. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "storaged/block/block_store.h"
#include "storaged/scrub/disk_errors.h"
#include "storaged/state/cluster_view.h"

struct scrubber;

struct scrubber_config {
    struct block_store *store;       /* borrowed */
    const struct cluster_view *view; /* borrowed; only its map is used */

    /* Called when damage is found. Must not block. */
    void (*found)(void *context);
    void *context;    /* borrowed, for found */
    const char *data; /* borrowed: the data directory; NULL: no databases */
};

/* Errors: -ENOMEM */
MUST_CHECK int scrubber_new(const struct scrubber_config *config,
                            struct scrubber **ret_scrubber);

/* The scrubber must be stopped or never started. NULL is allowed. */
void scrubber_free(struct scrubber *scrubber);

/* Errors: -EAGAIN no thread could be created */
MUST_CHECK int scrubber_start(struct scrubber *scrubber);

/* Does nothing when not started. */
void scrubber_stop(struct scrubber *scrubber);

/* Start a pass over all blocks now, without spreading it over scrub_period.
 * Callable from any thread. */
void scrubber_request_pass(struct scrubber *scrubber);

/* Notify the scrubber of newly found damage. Callable from any thread. */
void scrubber_wake(struct scrubber *scrubber);

struct scrub_state {
    bool is_running; /* a pass is in progress */
    bool is_manual;  /* the pass is not spread over scrub_period */
    uint64_t total;  /* bytes of blocks when the pass began */
    uint64_t done;   /* bytes of `total` checked so far */
    /* start of the pass, clock_real_ns() / 10^9; 0: never */
    uint64_t started_s;
    uint64_t finished_s; /* end of the last complete pass; 0: never */
    uint64_t n_found;    /* damaged blocks found by the current or last pass */
    struct disk_errors errors;
    struct disk_errors metadata_errors; /* of a separate disk */

    /* Since the start of the process. */
    uint64_t checked_bytes;
    uint64_t n_damaged;
};

/* Callable from any thread. */
void scrubber_get_state(struct scrubber *scrubber,
                        struct scrub_state *ret_state);
