/* Decides which nodes are *crowded*: the disk of their metadata is nearly full.
 * The map has the result, and map_spread() moves their replicas away. Blocks
 * can go to other disks by themselves, but a shard stops growing when a
 * majority of its replicas have no room. */
#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/map/cluster_space.h"
#include "common/clock.h"
#include "common/log.h"
#include "storaged/membership/map_edit.h"
#include "storaged/meta/planner/planner_internal.h"

/* Between queries. One class of disks can fill up much faster than all disks.
 */
constexpr int PAUSE_MS = 20000;
constexpr int CLASSES_PAUSE_MS = 1000;

constexpr unsigned SAMPLE_MAX = 16; /* nodes that are queried at a time */
constexpr int CALL_MS = 2000;

/* A node is crowded below a fiftieth of its disk, within these limits. That is
 * less than a hot tier leaves free (planner_spill.c). It ends at four times as
 * much. */
constexpr uint64_t ROOM_MIN = UINT64_C(4) << 20;
constexpr uint64_t ROOM_MAX = UINT64_C(8) << 30;
constexpr unsigned ROOM_DIVISOR = 50;
constexpr unsigned END_FACTOR = 4;

/* Each return that has soon been undone doubles the wait for the next. */
constexpr int64_t HOLD_MS = 10000;
constexpr int64_t HOLD_MS_MAX = INT64_C(24) * 3600 * 1000;

struct verdict {
    uint32_t node;
    bool is_crowded;
};

static uint64_t find_least_room(const struct node_space *space)
{
    return MIN(MAX(space->metadata_total / ROOM_DIVISOR, ROOM_MIN), ROOM_MAX);
}

/* The metadata that the node can take without coming close to being crowded. */
static uint64_t find_surplus(const struct node_space *space)
{
    uint64_t kept = END_FACTOR * find_least_room(space);

    return space->is_known && space->metadata_available > kept
               ? space->metadata_available - kept
               : 0;
}

/* Take the node's metadata out of `*refuge`, the surplus of the others, if it
 * fits. A node may have more room only because it lacks a large replica, and
 * moving that one would take the room in which file data is overwritten. */
static bool take_refuge(struct planner *planner,
                        const struct cluster_map *map,
                        const struct cluster_node *node,
                        uint64_t *refuge)
{
    Gabion__NodeStatsReply *reply = nullptr;
    bool fits =
        *refuge > 0 &&
        CALL_NODE_STATS(TO_NODE(planner->job.host->rpc, map->id, node, CALL_MS),
                        &reply, .callers = true) == 0 &&
        reply->metadata_bytes <= *refuge;

    *refuge -= fits ? reply->metadata_bytes : 0;
    gabion__node_stats_reply__free_unpacked(reply, nullptr);
    return fits;
}

/* planner_edit; the context is a struct verdict. */
static int edit_crowded(struct planner *,
                        Gabion__ClusterMap *map,
                        const void *context,
                        struct errmsg *)
{
    const struct verdict *verdict = context;
    Gabion__Node *node = map_edit_find_node(map, verdict->node);

    if (node == nullptr || node->is_crowded == verdict->is_crowded) {
        return -EALREADY;
    }
    node->is_crowded = verdict->is_crowded;
    map->version++;
    return 0;
}

static void decide(struct planner *planner,
                   const struct cluster_map *map,
                   const struct node_space *space,
                   uint64_t *refuge)
{
    const struct cluster_node *node = cluster_map_node(map, space->node);
    struct planner_crowding *crowding = &planner->crowding;
    const struct verdict verdict = { node->id, !node->is_crowded };
    int64_t now_ms = clock_mono_ms();
    struct errmsg msg = { "" };
    bool is_due =
        node->is_crowded
            ? find_surplus(space) > 0 && now_ms >= crowding->held_until_ms
            : space->metadata_available < find_least_room(space) &&
                  take_refuge(planner, map, node, refuge);

    if (!is_due || planner_change(planner, edit_crowded, &verdict, &msg) != 0) {
        return;
    }
    if (!verdict.is_crowded) {
        log_info("node has room for metadata again node=%" PRIu32, node->id);
        crowding->ended_ms = now_ms;
        return;
    }
    log_warn(
        "node has little room for metadata, moving its replicas node=%" PRIu32,
        node->id);
    if (crowding->ended_ms != 0) {
        crowding->hold_ms = now_ms - crowding->ended_ms < HOLD_MS_MAX
                                ? MIN(2 * crowding->hold_ms, HOLD_MS_MAX)
                                : 0;
        crowding->ended_ms = 0;
    }
    crowding->hold_ms = MAX(crowding->hold_ms, HOLD_MS);
    crowding->held_until_ms = now_ms + crowding->hold_ms;
}

static int64_t choose_pause_ms(const struct cluster_map *map)
{
    for (uint32_t i = DISK_CLASS_HDD; i < DISK_CLASSES; i++) {
        if (map->classes[i].n_assigned > 0) {
            return CLASSES_PAUSE_MS;
        }
    }
    return PAUSE_MS;
}

void planner_crowding_watch(struct planner *planner,
                            const struct cluster_map *map)
{
    struct planner_crowding *crowding = &planner->crowding;
    struct node_space nodes[SAMPLE_MAX];
    struct cluster_space sample = { nodes, 0 };
    uint64_t refuge = 0;

    if (clock_mono_ms() < crowding->queried_ms + choose_pause_ms(map)) {
        return;
    }
    for (size_t i = 0; i < map->n_nodes && sample.n < SAMPLE_MAX; i++) {
        const struct cluster_node *node =
            &map->nodes[crowding->next_index++ % map->n_nodes];

        if (!node->is_dead && !node->is_draining &&
            planner_nodes_is_up(planner, node->id)) {
            nodes[sample.n++] = (struct node_space){ .node = node->id };
        }
    }
    if (sample.n > 0 &&
        cluster_space_refresh(planner->job.host->rpc, map, &sample) == 0) {
        /* While all nodes fill up alike, no move would help. */
        for (size_t i = 0; i < sample.n; i++) {
            refuge += find_surplus(&nodes[i]);
        }
        for (size_t i = 0; i < sample.n; i++) {
            if (nodes[i].is_known && nodes[i].metadata_total != 0) {
                decide(planner, map, &nodes[i], &refuge);
            }
        }
    }
    crowding->queried_ms = clock_mono_ms();
}
