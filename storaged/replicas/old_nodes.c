/* Keeps the nodes that do not support FEATURE_LEVEL_FLOOR out of the shards.
 *
 * Raft messages do not show their sender's release. Such a node could therefore
 * be elected. Before the migration it would serve at the old level, and after
 * it not at all. Its vote could also let one upgraded node migrate a shard
 * whose other replicas would then stop. So it gets no messages. The cluster
 * rises above the floor only once no such node has a replica. */
#include <errno.h>
#include <inttypes.h>

#include "cluster/calls/routes.h"
#include "cluster/map/level_floor.h"
#include "cluster/map/topology.h"
#include "common/log.h"
#include "storaged/replicas/metadata_internal.h"

constexpr int CALL_MS = 1000;
constexpr int LOG_PERIOD_MS = 60000;

static bool has_old_replica(const struct metadata *metadata)
{
    for (size_t i = 0; i < META_SHARDS_MAX; i++) {
        struct meta_service *service = metadata->replicas[i].service;

        if (service != nullptr &&
            shard_is_below(meta_service_shard(service), FEATURE_LEVEL_FLOOR)) {
            return true;
        }
    }
    return false;
}

/* The replicas of a new cluster begin below the floor too, so a node that does
 * not reply is suspect only in an old one. Release 0.1 lacks the RPC. */
static bool may_be_old(struct metadata *metadata,
                       const struct cluster_map *map,
                       const struct cluster_node *node)
{
    Gabion__FeatureLevelReply *reply = nullptr;
    uint64_t n_more;
    int rc = raft_peers_is_up(metadata->peers, node->id)
                 ? call_feature_level(
                       TO_NODE(metadata->config.rpc, map->id, node, CALL_MS),
                       &FEATURE_LEVEL_REQUEST(), &reply)
                 : -EHOSTUNREACH;
    bool is_old =
        rc == 0 ? reply->supported < FEATURE_LEVEL_FLOOR : rc == -ENOSYS;

    gabion__feature_level_reply__free_unpacked(reply, nullptr);
    if (is_old &&
        log_limit_allow(&metadata->old_warnings, LOG_PERIOD_MS, &n_more)) {
        log_warn("refusing a node older than release " LEVEL_FLOOR_RELEASE
                 ": stop all programs of such releases, upgrade them, and "
                 "start them again node=%" PRIu32 " address=%s more=%" PRIu64,
                 node->id, node->address, n_more);
    }
    return is_old || (rc != 0 && level_floor_is_pending(map));
}

bool old_nodes_mute(void *context, const struct cluster_map *map)
{
    struct metadata *metadata = context;
    bool is_partner[PLACEMENT_NODES_MAX] = { false };
    bool is_migrating = has_old_replica(metadata);
    bool is_due = is_migrating || map->feature_level <= FEATURE_LEVEL_FLOOR;

    if (is_due) {
        topology_mark_partners(map, metadata->config.node, is_partner);
    }
    for (size_t i = 0; (is_due || metadata->may_mute) && i < map->n_nodes;
         i++) {
        const struct cluster_node *node = &map->nodes[i];

        raft_peers_mute(metadata->peers, node->id,
                        is_partner[i] && node->id != metadata->config.node &&
                            may_be_old(metadata, map, node));
    }
    metadata->may_mute = is_due;
    return is_migrating;
}
