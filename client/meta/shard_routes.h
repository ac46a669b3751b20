/* Who leads the metadata shards, as far as this mount has learnt.
 *
 * Each shard is a group of replicas, of which one leads and answers. All calls
 * share what they learn here: an answer confirms the leader that is believed
 * in, a refusal may name another one, a replica that is not reached makes room
 * for the next. Nodes that have just failed are shunned for a moment, whatever
 * the other replicas still say of them. Thread-safe; nothing here waits. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct shard_routes;

/* Errors: -ENOMEM; -EINVAL an address of the map is not one */
MUST_CHECK int shard_routes_new(struct rpc_client *rpc,
                                const struct cluster_map *map,
                                struct shard_routes **ret_routes);
void shard_routes_free(struct shard_routes *routes); /* NULL is allowed */

/* Follow a newer map: replicas and addresses may be others, what was learnt of
 * those that stay is kept. Errors: -EINVAL the shards or their slots are not
 * the same, or an address is not one; -ENOMEM. Nothing has changed then. */
MUST_CHECK int shard_routes_set_map(struct shard_routes *routes,
                                    const struct cluster_map *map);

/* How many shards there are, and which one serves a slot. */
size_t shard_routes_count(const struct shard_routes *routes);
uint32_t shard_routes_of_slot(const struct shard_routes *routes, unsigned slot);

/* A replica to ask. */
struct shard_target {
    uint32_t shard;
    uint32_t node;
    size_t n_replicas;     /* of the shard */
    struct rpc_peer *peer; /* borrowed from the rpc client */
    uint64_t belief;       /* number of the belief that led here */
    uint64_t asked;        /* when, by the routes' own clock */
    int64_t asked_ms;      /* when, by clock_mono_ms() */
};

/* The replica that most likely leads; it is asked now. */
void shard_routes_pick(struct shard_routes *routes,
                       uint32_t shard,
                       struct shard_target *ret_target);

/* The target has answered as the leader. */
void shard_routes_answered(struct shard_routes *routes,
                           const struct shard_target *target);

/* The target does not lead; it believes `leader` (a node, 0: nobody) to.
 * Returns whether there is a leader to be asked at once; else the shard is
 * electing one, perhaps, which takes a while. */
bool shard_routes_refused(struct shard_routes *routes,
                          const struct shard_target *target,
                          uint32_t leader);

/* The target was not reached, or did not answer. */
void shard_routes_failed(struct shard_routes *routes,
                         const struct shard_target *target);

/* Whether to wait for the target's answer no longer: another leader has become
 * known since, or the node has answered nobody in the `patience_ms` since it
 * was asked. A node that answers others is just slow. */
bool shard_routes_is_stuck(struct shard_routes *routes,
                           const struct shard_target *target,
                           int64_t patience_ms);
