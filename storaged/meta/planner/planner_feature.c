/* Raises the feature level of the cluster map (common/feature.h), in three
 * steps:
 *
 *   1. Query the level that each node supports. This changes nothing, so a node
 *      can go back to the older release while any other node still runs it.
 *   2. Have each node record the new level in its superblock. From then on an
 *      older release refuses to start there.
 *   3. Commit the map, unless it has changed since step 1.
 *
 * Step 2 ensures that no node has gone back between steps 1 and 3. After any
 * failure the planner starts again at step 1.
 *
 * The rise to FEATURE_LEVEL_FLOOR waits for no node, because nothing is served
 * before it. */
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/map/level_floor.h"
#include "common/log.h"
#include "storaged/meta/planner/planner_internal.h"

constexpr int CALL_TIMEOUT_MS = 2000;

struct raise {
    uint64_t version; /* of the map whose nodes were queried */
    uint32_t level;
};

/* A node that has never started, or that is dead and has been replaced in all
 * shards, does not hold up the upgrade. It must support the level when it
 * announces itself. */
static bool takes_part(const struct cluster_map *map,
                       const struct cluster_node *node)
{
    return (node->incarnation != 0 && !node->is_dead) ||
           cluster_map_count_replicas(map, node->id) > 0;
}

/* The level that the node supports, after it has recorded `require`. It is the
 * floor if the node is unreachable, fails, or is too old. */
static uint32_t query_node(struct planner *planner,
                           const struct cluster_map *map,
                           const struct cluster_node *node,
                           uint32_t require)
{
    struct stub_route route =
        TO_NODE(planner->job.host->rpc, map->id, node, CALL_TIMEOUT_MS);
    Gabion__FeatureLevelReply *reply = nullptr;
    uint32_t supported = FEATURE_LEVEL_FLOOR;

    if (planner_nodes_is_up(planner, node->id) &&
        CALL_FEATURE_LEVEL(route, &reply, .require = require) == 0 &&
        reply->incarnation == node->incarnation) {
        supported = MAX(supported, reply->supported);
    }
    gabion__feature_level_reply__free_unpacked(reply, nullptr);
    return supported;
}

/* The highest level that all nodes support. Stops at the first node that rules
 * out a rise. */
static uint32_t query_nodes(struct planner *planner,
                            const struct cluster_map *map,
                            uint32_t require)
{
    uint32_t level = FEATURE_LEVEL_MAX;

    for (size_t i = 0; i < map->n_nodes && level > level_floor_target(map);
         i++) {
        if (takes_part(map, &map->nodes[i])) {
            uint32_t supported =
                query_node(planner, map, &map->nodes[i], require);

            level = supported < level ? supported : level;
        }
    }
    return level;
}

/* planner_edit; the context is a struct raise. */
static int edit_level(struct planner *,
                      Gabion__ClusterMap *map,
                      const void *context,
                      struct errmsg *)
{
    const struct raise *raise = context;

    if (map->version != raise->version) {
        return -EAGAIN;
    }
    map->feature_level = raise->level;
    map->version++;
    return 0;
}

void planner_feature_raise(struct planner *planner,
                           const struct cluster_map *map)
{
    const struct raise raise = {
        .version = map->version,
        .level = query_nodes(planner, map, 0),
    };
    struct errmsg msg = { "" };

    if (raise.level > map->feature_level &&
        (raise.level == FEATURE_LEVEL_FLOOR ||
         query_nodes(planner, map, raise.level) >= raise.level) &&
        planner_change(planner, edit_level, &raise, &msg) == 0) {
        log_info("feature level raised level=%" PRIu32, raise.level);
    }
}
