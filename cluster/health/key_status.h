/* Which nodes have the cluster's data keys. A mount can fetch a key from any
 * node, so encrypted data is readable while one node with its key is up. */
#pragma once

#include "cluster/health/cluster_status.h"

enum key_state {
    KEY_UNCHECKED, /* the node is down, or its map does not have the key yet */
    KEY_PRESENT,
    KEY_MISSING
};

/* The state of the map's key at `key_index` on a node, which may be down. */
enum key_state key_status_of(const struct node_status *node, size_t key_index);

struct key_status key_status_sum(const struct cluster_status *status);
