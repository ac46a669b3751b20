/* This mount's cache of the leaders of the metadata shards.
 *
 * Each shard is a group of replicas, and only its leader serves requests. All
 * calls share this cache: a reply confirms the presumed leader, a refusal may
 * name another, and a failure advances to the next replica. Nodes that have
 * just failed are skipped briefly, even if other replicas still name them as
 * leader. Thread-safe; no call blocks. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct shard_routes;

/* Errors: -ENOMEM; -EINVAL the map contains an invalid address */
MUST_CHECK int shard_routes_new(struct rpc_client *rpc,
                                const struct cluster_map *map,
                                struct shard_routes **ret_routes);
void shard_routes_free(struct shard_routes *routes); /* NULL is allowed */

/* Switch to a newer map; one thread at a time. The state of the remaining
 * replicas is kept. Errors, which change nothing: -EINVAL shards are missing,
 * the slots differ without a higher version, or an address is invalid; -ENOMEM
 */
MUST_CHECK int shard_routes_set_map(struct shard_routes *routes,
                                    const struct cluster_map *map);

/* The number of shards, and the shard that serves a slot. */
size_t shard_routes_count(const struct shard_routes *routes);
uint32_t shard_routes_of_slot(const struct shard_routes *routes, unsigned slot);

/* The map's slots_version. If it is equal before and after a call of
 * shard_routes_of_slot(), that call's result belongs to this version. */
uint64_t shard_routes_slots_version(struct shard_routes *routes);

/* The replica to which a request is sent. */
struct shard_target {
    uint32_t shard;
    uint32_t node;
    size_t n_replicas;     /* of the shard */
    struct rpc_peer *peer; /* borrowed from the rpc client */
    uint64_t
        leader_generation;  /* generation of the cached leader when picked */
    uint64_t request_stamp; /* pick time, on the routes' logical clock */
    int64_t picked_ms;      /* pick time; clock_mono_ms() */
};

/* Pick the most likely leader for a request that is about to be sent. */
void shard_routes_pick(struct shard_routes *routes,
                       uint32_t shard,
                       struct shard_target *ret_target);

/* Record that the target has replied as the leader. */
void shard_routes_replied(struct shard_routes *routes,
                          const struct shard_target *target);

/* Record that the target is not the leader. `leader` is the node id in its
 * hint, or 0. Returns whether there is a leader to try immediately. If not, an
 * election may be in progress, which takes a while. */
bool shard_routes_not_leader(struct shard_routes *routes,
                             const struct shard_target *target,
                             uint32_t leader);

/* Record that the target was unreachable or did not reply. */
void shard_routes_failed(struct shard_routes *routes,
                         const struct shard_target *target);

/* Record that a call has waited for a leader in vain since `begin_ms`. Returns
 * true if that makes the shard hopeless. */
bool shard_routes_timed_out(struct shard_routes *routes,
                            uint32_t shard,
                            int64_t begin_ms);

/* Whether a call has timed out since the last reply of a leader, and too few
 * replicas for a quorum remain beside those that have failed since `begin_ms`.
 */
bool shard_routes_is_hopeless(struct shard_routes *routes,
                              uint32_t shard,
                              int64_t begin_ms);

/* Whether to stop waiting for the target's reply: another leader has become
 * known, or the node has replied to no call in the `attempt_timeout_ms` since
 * the request. A node that replies to other calls is only slow. */
bool shard_routes_is_stuck(struct shard_routes *routes,
                           const struct shard_target *target,
                           int64_t attempt_timeout_ms);
