/* Which nodes have the cluster's data keys. A mount can fetch a key from any
 * node, so encrypted data is readable while one node with its key is up. */
#pragma once

#include "cluster/health/cluster_status.h"

/* Set the `keys` of the nodes that are up. A node of an older release, or with
 * an older map, is queried for each key that its reply omits. That takes three
 * seconds at most. Errors: -ENOMEM */
MUST_CHECK int key_status_query(struct rpc_client *rpc,
                                struct cluster_status *status);

/* The state of the map's key at `key_index` on a node, which may be down. */
enum key_state key_status_of(const struct node_status *node, size_t key_index);

struct key_status key_status_sum(const struct cluster_status *status);
