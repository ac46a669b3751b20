/* Lets the nodes of one machine move to a new address together.
 *
 * A node reaches the others at their addresses in the cluster map, and a new
 * address enters the map only through a quorum. `gabion server` knows which
 * nodes run on its machine, and these reach each other as cluster.conf says. */
#pragma once

#include "common/rpc/rpc_client.h"
#include "storaged/node.h"
#include "storaged/state/map_tracker.h"

/* Pin the addresses of `config->local_nodes`, if that is set. A node that has
 * itself moved also pins the other nodes of its host, because their disks may
 * be mounted later. Errors: those of rpc_client_pin() */
MUST_CHECK int local_nodes_pin(const struct node_config *config,
                               struct map_tracker *maps,
                               struct rpc_client *rpc);
