#include "storaged/membership/replica_manager.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/map/id_list.h"
#include "cluster/map/level_floor.h"
#include "cluster/map/topology.h"
#include "common/log.h"
#include "common/thread/worker.h"
#include "storaged/raft/log/raft_members.h"

/* Poll interval, if no new map wakes the thread. */
constexpr int IDLE_MS = 5000;

constexpr int RETRY_MS = 500;
constexpr int REST_MS = 20;
constexpr int CALL_MS = 1000;

constexpr int RECLAIM_MS = 3000;

struct replica_manager {
    struct replica_manager_config config;
    struct worker worker;
    size_t n_searched[SHARDS_MAX]; /* nodes queried for an unlisted leader */
};

/* announce.should_abort */
static bool should_abort(void *context)
{
    const struct replica_manager *manager = context;

    return worker_is_stopping(&manager->worker);
}

/* --------------------------------------------------------- removed replicas */

/* Whether a leader cannot have missed the replica's addition, as a deposed one
 * may. A removed replica that keeps campaigning can have the higher term. But
 * if it lists itself, its addition is in its log, and so within the leader's
 * committed entries once those are as many. */
static bool knows_of_addition(const Gabion__ShardStatsReply *leader,
                              const struct raft_view *view)
{
    return leader->term >= view->term ||
           (raft_members_find(&view->members, view->replica) != nullptr &&
            leader->committed >= view->last);
}

/* Whether the node leads the group and confirms that the replica is no longer a
 * member. */
static bool confirms_removal(struct replica_manager *manager,
                             const struct cluster_map *map,
                             uint32_t node,
                             uint32_t shard,
                             const struct raft_view *view)
{
    const struct cluster_node *other = cluster_map_node(map, node);
    Gabion__ShardStatsReply *reply;
    int rc = CALL_SHARD_STATS(
        TO_NODE(manager->config.announce.rpc, map->id, other, CALL_MS), &reply,
        .shard = shard);
    bool is_removed =
        rc == 0 && reply->leads && reply->settled && reply->n_member > 0 &&
        knows_of_addition(reply, view) &&
        !id_list_has64(reply->member, reply->n_member, view->replica);

    gabion__shard_stats_reply__free_unpacked(reply, nullptr);
    return is_removed;
}

/* A leader that the map no longer lists stays until all listed replicas vote.
 * If one of those waits for the place of this replica, the other nodes are
 * queried, a limited number in each attempt. */
static bool is_removed(struct replica_manager *manager,
                       const struct cluster_map *map,
                       const struct cluster_shard *shard,
                       const struct raft_view *view)
{
    uint32_t self = manager->config.announce.node;
    bool has_successor = cluster_shard_replica_on(shard, self) != 0;

    for (size_t i = 0; i < shard->n_replicas; i++) {
        if (shard->replicas[i] != self &&
            confirms_removal(manager, map, shard->replicas[i], shard->id,
                             view)) {
            return true;
        }
    }
    for (size_t i = 0;
         has_successor && i < MIN(map->n_nodes, TOPOLOGY_SMALL_MAX) &&
         !should_abort(manager);
         i++) {
        const struct cluster_node *node =
            &map->nodes[manager->n_searched[shard->id]++ % map->n_nodes];

        if (!node->is_dead && cluster_shard_replica_on(shard, node->id) == 0 &&
            confirms_removal(manager, map, node->id, shard->id, view)) {
            return true;
        }
    }
    return false;
}

/* ------------------------------------------------------- recovered replicas */

/* Request that the map list a recovered replica, and replace the shard's other
 * replicas. */
static void reclaim(struct replica_manager *manager,
                    const struct cluster_map *map,
                    uint32_t shard,
                    uint64_t replica)
{
    const struct announce *announce = &manager->config.announce;
    int rc = CALL_RECLAIM(
        TO_LEADER(announce->rpc, map, .timeout_ms = RECLAIM_MS,
                  .should_abort = should_abort, .context = manager),
        nullptr, .node = announce->node, .group = shard, .replica_id = replica);

    if (rc != 0) {
        log_warn("cannot record a recovered replica in the cluster map, "
                 "retrying shard=%" PRIu32 " error=\"%s\"",
                 shard, err_text(rc));
    }
}

/* -------------------------------------------------------------- the thread */

/* Create or delete the shard's replica to match the map. Returns whether to
 * retry soon. */
static bool reconcile_shard(struct replica_manager *manager,
                            const struct cluster_map *map,
                            const struct cluster_shard *shard,
                            uint64_t wanted)
{
    const struct replica_manager_config *config = &manager->config;
    struct raft_view view;

    if (config->has(config->context, shard->id)) {
        if (raft_node_view(config->raft, shard->id, &view) != 0) {
            return true; /* failed or starting, so its id is unknown */
        }
        if (view.replica == wanted) {
            config->reclaimed(config->context, shard->id);
            /* A follower polls too: it may be elected before the migration. */
            return !config->migrate(config->context, shard->id,
                                    level_floor_target(map));
        }
        if (view.replica == config->recovered(config->context, shard->id)) {
            reclaim(manager, map, shard->id, view.replica);
            return true;
        }
        if (!is_removed(manager, map, shard, &view)) {
            return true;
        }
        log_info("deleting a replica that is no longer assigned to this node "
                 "shard=%" PRIu32 " replica=%016" PRIx64,
                 shard->id, view.replica);
        config->destroy(config->context, shard->id);
    }
    if (wanted != 0 && !config->has(config->context, shard->id)) {
        config->create(config->context, shard->id, wanted);
    }
    return wanted != 0 && !config->has(config->context, shard->id);
}

/* worker_step. Replica ids that the map lists for another data directory of
 * this node must not be used. */
static int64_t reconcile_all(void *context)
{
    struct replica_manager *manager = context;
    struct replica_manager_config *config = &manager->config;
    struct cluster_map *map = config->map(config->context);
    const struct cluster_node *node =
        cluster_map_node(map, config->announce.node);
    bool is_own =
        node != nullptr && node->incarnation == config->announce.incarnation;
    bool is_busy;

    config->open_dormant(config->context);
    is_busy = config->mute_old(config->context, map);
    for (size_t i = 0; i < map->n_shards; i++) {
        const struct cluster_shard *shard = &map->shards[i];

        if (cluster_shard_has_ids(shard) &&
            !worker_is_stopping(&manager->worker)) {
            uint64_t wanted =
                is_own ? cluster_shard_replica_on(shard, node->id) : 0;

            is_busy = reconcile_shard(manager, map, shard, wanted) || is_busy;
        }
    }
    is_busy = announce_run(&config->announce, map) || is_busy;
    cluster_map_unref(map);
    return is_busy ? RETRY_MS : IDLE_MS;
}

/* --------------------------------------------------------------- life cycle */

int replica_manager_new(const struct replica_manager_config *config,
                        struct replica_manager **ret_manager)
{
    struct replica_manager *manager = calloc(1, sizeof *manager);
    int rc;

    if (manager == nullptr) {
        return -ENOMEM;
    }
    manager->config = *config;
    manager->config.announce.should_abort = should_abort;
    manager->config.announce.context = manager;
    rc = worker_start_shared(&manager->worker, "replicas", reconcile_all,
                             manager, REST_MS);
    if (rc != 0) {
        free(manager);
        return rc;
    }
    *ret_manager = manager;
    return 0;
}

void replica_manager_free(struct replica_manager *manager)
{
    if (manager != nullptr) {
        worker_stop(&manager->worker);
        free(manager);
    }
}

void replica_manager_wake(struct replica_manager *manager)
{
    worker_wake(&manager->worker);
}
