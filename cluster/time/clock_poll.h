/* Measures the agreed time by reading the nodes' clocks with NodeStats. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

/* A reply that takes longer is too inexact, and is not awaited. */
constexpr int CLOCK_POLL_MS = 1000;

/* The state of a caller that measures repeatedly. */
struct clock_poll {
    struct rpc_client *rpc; /* borrowed */
    uint32_t self;          /* the caller's node id; 0: it is not a node */
    uint32_t source; /* private, at first 0: a node that had the agreed time */
    unsigned n_failures; /* private, at first 0: measurements in a row */
    size_t n_read;       /* result: the clocks in the last vote */
    /* Result: the furthest expiry clock of the nodes that have replied, less
     * clock_boot_ns(); INT64_MIN: none has one. */
    int64_t expiry_boot_ns;
};

/* Set `*ret_boot_ns` to the agreed time at which clock_boot_ns() was zero.
 *
 * A node reads the clocks of all others. Any other caller takes the result from
 * one node, and reads all clocks only if that fails. If the measurement cannot
 * distinguish the result from the local wall clock, it is exactly that clock.
 * In a large cluster, samples of the hosts replace all clocks if their vote is
 * clear.
 *
 * Blocks for at most twice CLOCK_POLL_MS, or four times in a large cluster.
 *
 * Errors: those of clock_vote_count(), -ENOMEM */
MUST_CHECK int clock_poll_run(struct clock_poll *poll,
                              const struct cluster_map *map,
                              int64_t *ret_boot_ns);
