#include "storaged/membership/node_usage.h"

#include <errno.h>

#include "cluster/calls/routes.h"

constexpr int CALL_MS = 2000;

/* Returns 0 if the node leads the shard and reports that all its blocks are on
 * the nodes that this map assigns. Errors: as node_usage_check_placed() */
static int check_report(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        uint32_t shard,
                        uint32_t node)
{
    const struct cluster_node *replica = cluster_map_node(map, node);
    Gabion__ShardStatsReply *reply;
    int rc = -EBUSY;

    if (CALL_SHARD_STATS(TO_NODE(rpc, map->id, replica, CALL_MS), &reply,
                         .shard = shard) == 0 &&
        reply->leads && reply->n_repair == reply->n_lost &&
        reply->layout == cluster_map_layout(map)) {
        rc = reply->n_lost == 0 ? 0 : -ENODATA;
    }
    gabion__shard_stats_reply__free_unpacked(reply, nullptr);
    return rc;
}

int node_usage_check_placed(struct rpc_client *rpc,
                            const struct cluster_map *map)
{
    int rc = 0;

    for (size_t i = 0; i < map->n_shards && rc == 0; i++) {
        const struct cluster_shard *shard = &map->shards[i];

        rc = -EBUSY;
        for (size_t j = 0; j < shard->n_replicas && rc == -EBUSY; j++) {
            rc = check_report(rpc, map, shard->id, shard->replicas[j]);
        }
    }
    return rc;
}

int node_usage_query(struct rpc_client *rpc,
                     const struct cluster_map *map,
                     const struct cluster_node *node,
                     struct node_usage *ret_usage)
{
    struct stub_route route = TO_NODE(rpc, map->id, node, CALL_MS);
    Gabion__NodeStatsReply *stats;
    int rc = call_node_stats(route, &NODE_STATS_REQUEST(), &stats);

    *ret_usage =
        (struct node_usage){ .n_blocks = rc == 0 ? stats->n_blocks : 0 };
    gabion__node_stats_reply__free_unpacked(stats, nullptr);
    /* The node may have replicas that the map no longer lists. */
    for (size_t i = 0; i < map->n_shards && rc == 0; i++) {
        rc = CALL_SHARD_STATS(route, nullptr, .shard = map->shards[i].id);
        ret_usage->n_replicas += rc == 0;
        rc = rc == -EREMCHG ? 0 : rc; /* it has none of this shard */
    }
    return rc;
}
