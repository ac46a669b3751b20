/* The space of a cluster, as files can use it: net of parity.
 *
 * The k+m blocks of a stripe go to different nodes, so the smallest or fullest
 * nodes limit what fits when the others are too few to do without them. Nodes
 * on one filesystem share its space, which counts once. Nodes that have never
 * answered are taken for as large as the others on average, so that df does not
 * jump when one is away for a while. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

/* A node that new blocks go to. */
struct node_space {
    uint32_t node;
    bool is_known;       /* it has answered, now or earlier */
    uint64_t filesystem; /* equal for nodes that share one */
    uint64_t total;      /* bytes of that */
    uint64_t available;  /* bytes that may still be used of that */
    uint64_t stored;     /* bytes of the node's blocks */
};

/* Zero it; release with cluster_space_clear(). */
struct cluster_space {
    struct node_space *nodes; /* owned */
    size_t n;
};

void cluster_space_clear(struct cluster_space *space);

/* Ask all nodes that are homes by the map, at once, for two seconds at most.
 * What is already known of one that does not answer stays. Errors: -ENOMEM;
 * -EHOSTUNREACH, -ETIMEDOUT and others: nothing is known of any node */
MUST_CHECK int cluster_space_ask(struct rpc_client *rpc,
                                 const struct cluster_map *map,
                                 struct cluster_space *space);

/* Bytes that files could have and those they still can, under a policy. Pure.
 */
void cluster_space_sum(const struct cluster_space *space,
                       const struct objio_policy *policy,
                       uint64_t *ret_total,
                       uint64_t *ret_available);

/* Whether all blocks that are stored would fit on the nodes but `node`. Pure.
 */
bool cluster_space_can_spare(const struct cluster_space *space,
                             const struct objio_policy *policy,
                             uint32_t node);
