/* Decides when the hot tiers of a class spill. The map has the result, so
 * mounts, rewriters and status all agree on it. */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/map/cluster_classes.h"
#include "cluster/map/cluster_space.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "storaged/meta/jobs/move_admission.h"
#include "storaged/meta/planner/planner_internal.h"

/* The nodes of a class fill evenly, so only a few are queried. */
constexpr unsigned SAMPLE_MAX = 12;

/* A node that merely restarts does not count as failed. */
constexpr int FAILED_AFTER_MS = 5000;

/* Spilling begins only if the cold nodes have this many times the space at
 * which it ends. */
constexpr int COLD_ROOM_FACTOR = 4;

struct verdict {
    uint32_t disk_class;
    Gabion__Spill spill;
};

/* The nodes that a write to a hot tier of the class needs; 0: it has none. */
static uint32_t count_needed(const struct cluster_map *map, uint32_t disk_class)
{
    uint32_t n = 0;

    for (size_t i = 0; i < map->n_hot_tiers; i++) {
        if (policy_class(map->hot_tiers[i]) == disk_class) {
            n = MAX(n,
                    policy_to_objio(map->hot_tiers[i], &map->policy).min_write);
        }
    }
    return n;
}

/* Spilling ends at one and a half times the headroom. */
static bool is_full(const struct cluster_space *sample,
                    const struct cluster_class *state,
                    size_t n_up)
{
    size_t n_low = 0;

    assert(sample->n <= n_up);
    for (size_t i = 0; i < sample->n; i++) {
        const struct node_space *node = &sample->nodes[i];
        uint64_t wanted = move_admission_headroom(node);

        wanted += state->spill == GABION__SPILL__SPILL_FULL ? wanted / 2 : 0;
        n_low += node->is_known && node->available < wanted;
    }
    return n_low > 0 &&
           (3 * n_low >= sample->n || n_up - n_low < state->n_assigned);
}

/* The running nodes that can take a block of the class, as far as a list of
 * nodes has room for them. One with less than `room` bytes cannot. */
static uint32_t count_takers(const struct planner *planner,
                             const struct cluster_map *map,
                             uint32_t disk_class,
                             uint64_t room)
{
    struct node_space nodes[PLACEMENT_WIDTH_MAX];
    struct cluster_space sample = { nodes, 0 };
    uint32_t n_full = 0;

    for (size_t i = 0; i < map->n_nodes && sample.n < PLACEMENT_WIDTH_MAX;
         i++) {
        const struct cluster_node *node = &map->nodes[i];
        bool is_listed = disk_class == DISK_CLASS_ANY ||
                         (node->disk_class != DISK_CLASS_ANY &&
                          node->disk_class <= disk_class);

        if (is_listed && node->incarnation != 0 && !node->is_dead &&
            planner_nodes_is_up(planner, node->id)) {
            nodes[sample.n++] = (struct node_space){ .node = node->id };
        }
    }
    if (room > 0 &&
        cluster_space_refresh(planner->job.host->rpc, map, &sample) == 0) {
        for (size_t i = 0; i < sample.n; i++) {
            n_full += nodes[i].is_known && nodes[i].available < room;
        }
    }
    return (uint32_t)sample.n - n_full;
}

/* Whether some writes that spill from the class would lack nodes or space. On
 * the disks of the hot tier, the cold code is what saves space. A policy that
 * the map no longer covers is not in use. */
static bool is_cold_short(const struct planner *planner,
                          const struct cluster_map *map,
                          uint32_t hot_class)
{
    bool spills = map->classes[hot_class].spill != GABION__SPILL__SPILL_NONE;
    uint64_t room = CLUSTER_SPACE_FULL_BYTES * (spills ? 1 : COLD_ROOM_FACTOR);
    uint32_t n_needed[DISK_CLASSES] = { 0 };

    for (size_t i = 0; i < map->n_hot_tiers; i++) {
        uint32_t policy = map->hot_tiers[i];
        const struct objio_policy cold =
            policy_to_objio(policy_cold(policy), &map->policy);

        if (policy_class(policy) == hot_class &&
            cluster_classes_cover(map, policy)) {
            n_needed[cold.disk_class] =
                MAX(n_needed[cold.disk_class], cold.min_write);
        }
    }
    for (uint32_t i = 0; i < DISK_CLASSES; i++) {
        if (n_needed[i] > 0 &&
            count_takers(planner, map, i, i != hot_class ? room : 0) <
                n_needed[i]) {
            return true;
        }
    }
    return false;
}

static Gabion__Spill examine_hot(struct planner *planner,
                                 const struct cluster_map *map,
                                 uint32_t disk_class)
{
    const struct cluster_class *state = &map->classes[disk_class];
    uint32_t n_needed = count_needed(map, disk_class);
    struct node_space nodes[SAMPLE_MAX];
    struct cluster_space sample = { nodes, 0 };
    int64_t now_ms = clock_mono_ms();
    size_t n_up = 0;
    size_t n_awaited = 0; /* of those */

    if (n_needed == 0) {
        return GABION__SPILL__SPILL_NONE;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (node->disk_class != disk_class || node->is_dead ||
            node->is_draining) {
            continue;
        }
        if (planner_nodes_is_up(planner, node->id)) {
            n_up++;
            if (sample.n < SAMPLE_MAX) {
                nodes[sample.n++] = (struct node_space){ .node = node->id };
            }
        } else if (state->spill != GABION__SPILL__SPILL_FAILED &&
                   now_ms - planner_last_seen(planner, node->id, now_ms) <
                       FAILED_AFTER_MS) {
            n_up++;
            n_awaited++;
        }
    }
    if (n_up < n_needed) {
        return GABION__SPILL__SPILL_FAILED;
    }
    if (cluster_space_refresh(planner->job.host->rpc, map, &sample) != 0) {
        return state->spill;
    }
    if (is_full(&sample, state, n_up)) {
        return GABION__SPILL__SPILL_FULL;
    }
    /* A new leader cannot tell how long a node has been down. */
    return n_up - n_awaited < n_needed ? state->spill
                                       : GABION__SPILL__SPILL_NONE;
}

/* Even a full or failed hot tier still has its headroom and its spares. */
static Gabion__Spill examine(struct planner *planner,
                             const struct cluster_map *map,
                             uint32_t disk_class)
{
    Gabion__Spill spill = examine_hot(planner, map, disk_class);

    return spill != GABION__SPILL__SPILL_NONE &&
                   !is_cold_short(planner, map, disk_class)
               ? spill
               : GABION__SPILL__SPILL_NONE;
}

/* planner_edit; the context is a struct verdict. */
static int edit_spill(struct planner *,
                      Gabion__ClusterMap *map,
                      const void *context,
                      struct errmsg *)
{
    const struct verdict *verdict = context;
    Gabion__ClassTable *table = cluster_classes_find(map, verdict->disk_class);

    if (table == nullptr || table->spill == verdict->spill) {
        return -EALREADY;
    }
    table->spill = verdict->spill;
    map->version++;
    return 0;
}

void planner_spill_watch(struct planner *planner, const struct cluster_map *map)
{
    for (uint32_t i = DISK_CLASS_HDD; i < DISK_CLASSES; i++) {
        const struct verdict verdict = { i, examine(planner, map, i) };
        struct errmsg msg = { "" };

        if (verdict.spill == map->classes[i].spill ||
            planner_change(planner, edit_spill, &verdict, &msg) != 0) {
            continue;
        }
        if (verdict.spill == GABION__SPILL__SPILL_NONE) {
            log_info("the hot tier takes new data again class=%s",
                     disk_class_name(i));
        } else {
            log_warn(
                "the hot tier %s, new data spills to the cold tier class=%s",
                verdict.spill == GABION__SPILL__SPILL_FULL ? "is full"
                                                           : "has failed",
                disk_class_name(i));
        }
    }
}
