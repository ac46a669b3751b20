/* The work that nodes have done between two samples of the cluster's status.
 * The samples may have different maps. A node counts as idle unless the same
 * process replied both times. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "ctl/status/status.h"

struct activity {
    uint64_t put_bytes; /* of blocks, including parity and repair */
    uint64_t get_bytes;
    unsigned n_shards;  /* led at the second sample */
    uint64_t n_commits; /* log entries applied in these shards */
    struct served_calls served[LATENCY_KINDS];
};

/* The activity of the node at index `i` of the map of `now`. */
struct activity activity_of_node(const struct cluster_status *before,
                                 const struct cluster_status *now,
                                 size_t i);

/* The sum over all nodes. */
struct activity activity_of_cluster(const struct cluster_status *before,
                                    const struct cluster_status *now);

/* The mean latency of one kind of request, in milliseconds. Negative if there
 * was no such request. */
double activity_latency_ms(const struct activity *activity,
                           enum latency_kind kind);
