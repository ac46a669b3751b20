/* Finds the time on which a majority of a cluster's hosts agree.
 *
 * Each host has one vote: the median of its nodes' clocks. In a cluster on one
 * host each node counts as a host, as it does for placement. A host that has
 * not replied counts against the majority, unless all of its nodes are declared
 * dead or have never started. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* Clocks agree if they are within this of each other. It is generous, so that a
 * cluster whose clocks merely drift still renews its certificates. */
constexpr int64_t CLOCK_VOTE_SPREAD_NS = 60000000000;

/* One node's clock. */
struct clock_reading {
    bool is_known;
    int64_t offset_ns; /* from a clock that is the same for all readings */
    int64_t error_ns;  /* the true offset is within this */
};

struct clock_vote {
    size_t n_hosts;              /* that count */
    size_t n_replied;            /* of those */
    size_t n_agreeing;           /* the largest group of those that agree */
    struct clock_reading median; /* of that group; of two, the earlier */
};

/* Count the votes. `readings[i]` belongs to `map->nodes[i]`. `*ret_vote` is
 * always set.
 *
 * Errors: -EHOSTUNREACH  No majority has replied, but the replies agree.
 *         -ERANGE        The clocks differ, and no majority agrees. */
MUST_CHECK int clock_vote_count(const struct cluster_map *map,
                                const struct clock_reading *readings,
                                struct clock_vote *ret_vote);

/* As clock_vote_count(), among `n` of a cluster's nodes. */
MUST_CHECK int clock_vote_count_among(const struct cluster_node *nodes,
                                      size_t n,
                                      const struct clock_reading *readings,
                                      struct clock_vote *ret_vote);
