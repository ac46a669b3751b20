/* The planner's edits of the cluster map, in its protobuf form. Each edit
 * increments the map's version. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* The node with this id, or NULL. Borrowed from the map. */
Gabion__Node *map_edit_find_node(const Gabion__ClusterMap *map, uint32_t id);

/* Record that the node is up at `address` with this data directory, and no
 * longer dead. If the directory differs from the previous one, its old content
 * is lost, and the node's replicas get new ids. Its weight and class follow the
 * new disk, unless an administrator has set them. Errors: -ENOENT no such node;
 * -EALREADY nothing would change; -ENOMEM the caller
 * must discard the map */
MUST_CHECK int map_edit_announce(Gabion__ClusterMap *map,
                                 uint32_t node,
                                 uint64_t incarnation,
                                 const char *address);

/* Add a node that has no data directory yet.
 * Errors: -EALREADY an identical node was added and has not announced itself
 *         yet; -EEXIST a node has this address; -ENOSPC too many nodes;
 *         -ENOMEM */
MUST_CHECK int map_edit_add_node(Gabion__ClusterMap *map,
                                 const char *address,
                                 uint32_t zone,
                                 uint32_t weight,
                                 uint32_t *ret_node);

/* Record the use of a join token issued at `made_ms`. That token and all older
 * ones for the node become invalid. `join` identifies the attempt and is not 0.
 * Errors: -ENOENT; -EEXIST the token was already invalid; -EALREADY the same
 *         attempt has already used it */
MUST_CHECK int map_edit_admit_join(Gabion__ClusterMap *map,
                                   uint32_t node,
                                   uint64_t made_ms,
                                   uint64_t join);

/* Declare a node dead, so that its replicas and blocks are to be moved
 * (map_spread.h, map_place.h). Errors: -ENOENT; -EALREADY */
MUST_CHECK int map_edit_declare_dead(Gabion__ClusterMap *map, uint32_t node);

/* Start draining a node of its blocks and replicas or, without `drains`, make
 * it eligible for them again. Errors: -ENOENT; -EALREADY */
MUST_CHECK int map_edit_drain(Gabion__ClusterMap *map,
                              uint32_t node,
                              bool drains);

/* Set a node's weight, which must be valid or 0 to keep it, and its source.
 * Errors: -ENOENT; -EALREADY */
MUST_CHECK int map_edit_set_weight(Gabion__ClusterMap *map,
                                   uint32_t node,
                                   uint32_t weight,
                                   Gabion__WeightSource source);

/* Put all nodes on the host of `node` into a zone (cluster/map/zone.h) or, in a
 * cluster on one host, only that node.
 * Errors: -ENOENT; -EALREADY; -ENOMEM the caller must discard the map */
MUST_CHECK int map_edit_set_zone(Gabion__ClusterMap *map,
                                 uint32_t node,
                                 uint32_t zone,
                                 const char *name);

/* Remove a node. Its id is never reused. The placement may still refer to it,
 * so call map_place() next.
 * Errors: -ENOENT; -EBUSY the node is assigned a replica of a shard */
MUST_CHECK int map_edit_remove(Gabion__ClusterMap *map, uint32_t node);

/* Record that replica `id` on `node` is the shard's only surviving replica. It
 * is entered in the shard's list, and all other replicas of the shard get new
 * ids.
 * Errors: -EINVAL no such shard, or `id` is 0; -ENOENT no such node; -EALREADY
 */
MUST_CHECK int map_edit_reclaim(Gabion__ClusterMap *map,
                                uint32_t shard,
                                uint32_t node,
                                uint64_t id);
