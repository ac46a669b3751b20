#include "storaged/membership/node_usage.h"

#include <errno.h>

#include "common/clock.h"
#include "proto/block.pb-c.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"

#define CALL_MS 2000

static int count_blocks(struct rpc_client *rpc,
                        struct rpc_peer *peer,
                        uint64_t cluster,
                        struct node_usage *usage)
{
    Gabion__NodeStatsRequest request = GABION__NODE_STATS_REQUEST__INIT;
    struct rpc_call call = { RPC_CALL(rpc_block_node_stats, &request),
                             .lane = RPC_CONTROL,
                             .deadline_ms = clock_mono_ms() + CALL_MS };
    int rc;

    request.cluster = cluster;
    rc = rpc_call_sync(rpc, peer, &call);
    if (rc == 0) {
        const Gabion__NodeStatsReply *reply =
            (const Gabion__NodeStatsReply *)call.reply;

        rc = -reply->error;
        usage->n_blocks = reply->n_blocks;
    }
    rpc_call_clear(&call);
    return rc;
}

/* Query the node's replica of a shard. Errors: -EREMCHG it has none */
static int query_replica(struct rpc_client *rpc,
                         struct rpc_peer *peer,
                         uint64_t cluster,
                         uint32_t shard,
                         struct rpc_call *call)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    int rc;

    request.cluster = cluster;
    request.shard = shard;
    *call = (struct rpc_call){ RPC_CALL(rpc_meta_shard_stats, &request),
                               .lane = RPC_CONTROL,
                               .deadline_ms = clock_mono_ms() + CALL_MS };
    rc = rpc_call_sync(rpc, peer, call);
    return rc != 0 ? rc
                   : -((const Gabion__ShardStatsReply *)call->reply)->error;
}

/* Count the node's replica of a shard, if it has one. The map may no longer
 * list it. */
static int count_replica(struct rpc_client *rpc,
                         struct rpc_peer *peer,
                         uint64_t cluster,
                         uint32_t shard,
                         struct node_usage *usage)
{
    struct rpc_call call;
    int rc = query_replica(rpc, peer, cluster, shard, &call);

    rpc_call_clear(&call);
    usage->n_replicas += rc == 0;
    return rc == -EREMCHG ? 0 : rc;
}

/* Returns 0 if the node leads the shard and reports that all its blocks are on
 * the nodes that this map assigns. Errors: as node_usage_check_placed() */
static int check_report(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        uint32_t shard,
                        uint32_t node)
{
    struct rpc_peer *peer;
    struct rpc_call call;
    int rc = -EBUSY;

    if (rpc_client_node(rpc, node, cluster_map_node(map, node)->address,
                        &peer) != 0) {
        return rc;
    }
    if (query_replica(rpc, peer, map->id, shard, &call) == 0) {
        const Gabion__ShardStatsReply *reply =
            (const Gabion__ShardStatsReply *)call.reply;

        if (reply->leads && reply->n_repair == reply->n_lost &&
            reply->layout == cluster_map_layout(map)) {
            rc = reply->n_lost == 0 ? 0 : -ENODATA;
        }
    }
    rpc_call_clear(&call);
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
    struct rpc_peer *peer;
    int rc = rpc_client_node(rpc, node->id, node->address, &peer);

    *ret_usage = (struct node_usage){ 0 };
    if (rc == 0) {
        rc = count_blocks(rpc, peer, map->id, ret_usage);
    }
    for (size_t i = 0; i < map->n_shards && rc == 0; i++) {
        rc = count_replica(rpc, peer, map->id, map->shards[i].id, ret_usage);
    }
    return rc;
}
