#include "storaged/membership/replica_keeper.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/keeper.h"
#include "proto/leader_call.h"
#include "proto/metadata.pb-c.h"

#define IDLE_MS  5000 /* until it looks again, if no map wakes it */
#define RETRY_MS 500
#define REST_MS  20
#define ASK_MS   1000

#define RECLAIM_MS 3000

struct replica_keeper {
    struct replica_keeper_config config;
    struct keeper *keeper; /* owned */
};

/* announce.is_over */
static bool is_over(void *context)
{
    const struct replica_keeper *keeper = context;

    return keeper_is_stopping(keeper->keeper);
}

/* ----------------------------------------------------------- what is no more
 */

/* Whether the node says that it leads the group and that the replica is none of
 * its members for sure. An old leader, that knows less than the replica, does
 * not count. */
static bool says_it_is_out(struct replica_keeper *keeper,
                           const struct cluster_map *map,
                           uint32_t node,
                           uint32_t shard,
                           const struct raft_view *view)
{
    Gabion__ShardStatsRequest request = GABION__SHARD_STATS_REQUEST__INIT;
    struct rpc_client *rpc = keeper->config.announce.rpc;
    struct rpc_call call = { .method = "/gabion.Meta/ShardStats",
                             .lane = RPC_CONTROL,
                             .request = &request.base,
                             .reply_type =
                                 &gabion__shard_stats_reply__descriptor,
                             .deadline_ms = clock_mono_ms() + ASK_MS };
    const Gabion__ShardStatsReply *reply;
    struct rpc_peer *peer;
    bool is_out = false;

    request.cluster = map->id;
    request.shard = shard;
    if (rpc_client_peer(rpc, cluster_map_node(map, node)->address, &peer) !=
            0 ||
        rpc_call_sync(rpc, peer, &call) != 0) {
        rpc_call_clear(&call);
        return false;
    }
    reply = (const Gabion__ShardStatsReply *)call.reply;
    is_out = reply->error == 0 && reply->leads && reply->settled &&
             reply->n_member > 0 && reply->term >= view->term;
    for (size_t i = 0; i < reply->n_member; i++) {
        is_out = is_out && reply->member[i] != view->replica;
    }
    rpc_call_clear(&call);
    return is_out;
}

static bool is_out(struct replica_keeper *keeper,
                   const struct cluster_map *map,
                   const struct cluster_shard *shard,
                   const struct raft_view *view)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        if (shard->replicas[i] != keeper->config.announce.node &&
            says_it_is_out(keeper, map, shard->replicas[i], shard->id, view)) {
            return true;
        }
    }
    return false;
}

/* -------------------------------------------------------- what was recovered
 */

/* Have the map list a replica that was recovered, and no other of its shard. */
static void reclaim(struct replica_keeper *keeper,
                    const struct cluster_map *map,
                    uint32_t shard,
                    uint64_t replica)
{
    const struct announce *announce = &keeper->config.announce;
    Gabion__ReclaimRequest request = GABION__RECLAIM_REQUEST__INIT;
    struct leader_call call = { .rpc = announce->rpc,
                                .map = map,
                                .method = "/gabion.Cluster/Reclaim",
                                .request = &request.base,
                                .reply_type =
                                    &gabion__reclaim_reply__descriptor,
                                .deadline_ms = clock_mono_ms() + RECLAIM_MS,
                                .is_over = is_over,
                                .context = keeper };
    ProtobufCMessage *reply = NULL;
    int rc;

    request.cluster = map->id;
    request.node = announce->node;
    request.group = shard;
    request.replica_id = replica;
    rc = leader_call_run(&call, &reply);
    if (rc == 0) {
        rc = -leader_call_error(reply, NULL);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    if (rc != 0) {
        log_warn("a recovered shard waits for the cluster map shard=%" PRIu32
                 " error=\"%s\"",
                 shard, err_text(rc));
    }
}

/* -------------------------------------------------------------- the thread */

/* Bring the replica of a shard in line. Answers whether there is more to do. */
static bool settle(struct replica_keeper *keeper,
                   const struct cluster_map *map,
                   const struct cluster_shard *shard,
                   uint64_t wanted)
{
    const struct replica_keeper_config *config = &keeper->config;
    struct raft_view view;

    if (config->has(config->context, shard->id)) {
        if (raft_node_view(config->raft, shard->id, &view) != 0) {
            return true; /* it has failed, or starts: who is it? */
        }
        if (view.replica == wanted) {
            config->reclaimed(config->context, shard->id);
            if (view.is_leader) {
                config->migrate(config->context, shard->id, map->feature_level);
            }
            return false;
        }
        if (view.replica == config->recovered(config->context, shard->id)) {
            reclaim(keeper, map, shard->id, view.replica);
            return true;
        }
        if (!is_out(keeper, map, shard, &view)) {
            return true;
        }
        log_info("a replica is not wanted here any more shard=%" PRIu32
                 " replica=%016" PRIx64,
                 shard->id, view.replica);
        config->forget(config->context, shard->id);
    }
    if (wanted != 0 && !config->has(config->context, shard->id)) {
        log_info("a replica joins its group shard=%" PRIu32
                 " replica=%016" PRIx64,
                 shard->id, wanted);
        config->make(config->context, shard->id, wanted);
    }
    return wanted != 0 && !config->has(config->context, shard->id);
}

/* As keeper_step. The ids that the map lists for another data directory of this
 * node are not ours to take. */
static int64_t settle_all(void *context)
{
    struct replica_keeper *keeper = context;
    struct replica_keeper_config *config = &keeper->config;
    struct cluster_map *map = config->map(config->context);
    const struct cluster_node *node =
        cluster_map_node(map, config->announce.node);
    bool is_own =
        node != NULL && node->incarnation == config->announce.incarnation;
    bool is_busy = false;

    for (size_t i = 0; i < map->n_shards; i++) {
        const struct cluster_shard *shard = &map->shards[i];

        if (cluster_shard_has_ids(shard) &&
            !keeper_is_stopping(keeper->keeper)) {
            uint64_t wanted =
                is_own ? cluster_shard_replica_on(shard, node->id) : 0;

            is_busy = settle(keeper, map, shard, wanted) || is_busy;
        }
    }
    is_busy = announce_run(&config->announce, map) || is_busy;
    cluster_map_unref(map);
    return is_busy ? RETRY_MS : IDLE_MS;
}

/* -------------------------------------------------------------------- life */

int replica_keeper_new(const struct replica_keeper_config *config,
                       struct replica_keeper **ret_keeper)
{
    struct replica_keeper *keeper = calloc(1, sizeof *keeper);
    int rc;

    if (keeper == NULL) {
        return -ENOMEM;
    }
    keeper->config = *config;
    keeper->config.announce.is_over = is_over;
    keeper->config.announce.context = keeper;
    rc = keeper_new(settle_all, keeper, REST_MS, &keeper->keeper);
    if (rc == 0) {
        rc = keeper_start(keeper->keeper);
    }
    if (rc != 0) {
        keeper_free(keeper->keeper);
        free(keeper);
        return rc;
    }
    *ret_keeper = keeper;
    return 0;
}

void replica_keeper_free(struct replica_keeper *keeper)
{
    if (keeper != NULL) {
        keeper_stop(keeper->keeper);
        keeper_free(keeper->keeper);
        free(keeper);
    }
}

void replica_keeper_wake(struct replica_keeper *keeper)
{
    keeper_wake(keeper->keeper);
}
