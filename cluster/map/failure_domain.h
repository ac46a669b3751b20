/* Failure domains: which nodes of a cluster map may fail together.
 *
 * The failure domain of a node is its zone if it has one, and otherwise its
 * host, the host part of its address. Domains are derived from the map and are
 * not stored in it, so the map has the same format for releases that ignore
 * hosts. docs/failure-domains.md describes the rules for administrators.
 *
 * All functions take a map that has passed validate_cluster_map(). They are
 * deterministic and do not resolve names. */
#pragma once

#include "common/err.h"
#include "common/object/placement.h"
#include "proto/cluster.pb-c.h"

/* Store the id, weight and failure domain of `map->node[i]` in `ret_nodes[i]`,
 * which has room for all nodes. The member `zone` is the domain:
 *
 * - A node with a zone keeps it.
 * - A node without a zone takes the zone of the other nodes on its host, if
 *   some have one and they agree.
 * - The remaining nodes of a host share a number that no other domain has.
 * - It is 0, a domain of its own, for a node without a zone that is alone on
 *   its host, and for all nodes without a zone in a cluster on one host.
 *
 * The member `host` numbers the hosts, and is 0 in a cluster on one host. */
void failure_domain_list(const Gabion__ClusterMap *map,
                         struct placement_node *ret_nodes);

/* Whether the placement table spreads the blocks of the default policy over the
 * failure domains of the nodes that it uses, and over the hosts of each. This
 * is false for a table that was computed without regard to hosts, or before a
 * node moved to another host. */
bool failure_domain_is_spread(const Gabion__ClusterMap *map);

/* Place the blocks and the shard replicas of a new cluster by failure domain.
 * `map` was encoded from the result of cluster_map_load().
 *
 * Errors: -ENOMEM  The map is unchanged. */
MUST_CHECK int failure_domain_place_new(Gabion__ClusterMap *map);
