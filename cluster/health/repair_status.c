#include "cluster/health/repair_status.h"

#include <limits.h>
#include <sys/param.h>

#include "cluster/health/space_status.h"
#include "cluster/map/id_list.h"
#include "common/object/policy.h"

static bool has_blocks(const struct node_status *node)
{
    return node->up && !node->is_new;
}

/* How many of the `n` nodes are unreachable or have lost all their blocks. */
static int count_absent(const struct cluster_status *status,
                        const uint32_t *ids,
                        size_t n)
{
    int n_absent = 0;

    for (size_t i = 0; i < n; i++) {
        n_absent += !has_blocks(status_node(status, ids[i]));
    }
    return n_absent;
}

/* The most absent nodes among the first `n_assigned` of any partition. */
static int count_down(const struct cluster_status *status,
                      uint32_t disk_class,
                      uint32_t n_assigned)
{
    const struct placement *placement =
        placement_of_class(status->map->placement, disk_class);
    const uint32_t *list = placement_table(placement);
    uint32_t width = placement_width(placement);
    int n_all = 0;
    int most = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        n_all += !has_blocks(&status->nodes[i]);
    }
    for (uint32_t i = 0; i < placement_n_partitions(placement) && most < n_all;
         i++, list += width) {
        int n = count_absent(status, list, MIN(width, n_assigned));

        most = MAX(n, most);
    }
    return most;
}

/* The same for the assigned nodes of all classes. */
static int count_down_assigned(const struct cluster_status *status)
{
    int most = count_down(status, DISK_CLASS_ANY, status->map->n_assigned);

    for (uint32_t i = DISK_CLASS_ANY + 1; i < DISK_CLASSES; i++) {
        int n = count_down(status, i, status->map->classes[i].n_assigned);

        most = MAX(n, most);
    }
    return most;
}

/* Count the nodes that can hold blocks of a class, as slower ones can. That
 * includes those that are down, but not those that have never started. */
static int count_usable(const struct cluster_status *status,
                        uint32_t disk_class)
{
    const struct cluster_map *map = status->map;
    int n = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];

        n += !node->is_dead && !node->is_draining &&
             (disk_class == DISK_CLASS_ANY || node->disk_class <= disk_class) &&
             (node->incarnation != 0 || status->nodes[i].up);
    }
    return n;
}

/* Account for the failures that objects with one policy tolerate. */
static void add_policy(const struct cluster_status *status,
                       uint32_t policy,
                       struct repair_status *repair)
{
    uint32_t k = policy_k(policy);
    uint32_t m = policy_m(policy);
    int n_absent = count_down(status, policy_class(policy), k + m);

    repair->n_absent = MAX(repair->n_absent, n_absent);
    repair->n_nodes_needed =
        MAX(repair->n_nodes_needed,
            (int)(k + m) - count_usable(status, policy_class(policy)));
    if ((int)m < repair->margin_max) {
        repair->margin_max = (int)m;
        repair->weakest_policy = policy;
    }
    repair->margin = MIN(repair->margin, (int)m - n_absent);
}

/* Count the draining nodes that are down. They are in no partition, but queued
 * objects may still have blocks on them. */
static int count_down_draining(const struct cluster_status *status)
{
    int n = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        n +=
            status->map->nodes[i].is_draining && status_is_node_down(status, i);
    }
    return n;
}

/* Count the draining nodes that are dead, and whose blocks the leader's margins
 * may still include. Their death changes no layout. */
static int count_dead_draining(const struct cluster_status *status,
                               const Gabion__ShardStatsReply *reply)
{
    int n = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct cluster_node *node = &status->map->nodes[i];

        n += node->is_draining && node->is_dead &&
             !has_blocks(&status->nodes[i]) &&
             !id_list_has32(reply->discounted_node, reply->n_discounted_node,
                            node->id);
    }
    return n;
}

/* Whether the leader has located its blocks since the last death or change of
 * the map. Only queued objects have blocks on a draining node. */
static bool is_checked(const struct cluster_status *status,
                       const struct replica_status *leader)
{
    return leader != nullptr &&
           leader->layout == cluster_map_layout(status->map) &&
           !leader->reply->assesses_damage &&
           (leader->n_repair == 0 ||
            count_dead_draining(status, leader->reply) == 0);
}

/* The margin of a shard's queued objects while up to `n_down` nodes of a stripe
 * are absent. An absent node costs an object nothing if the leader already
 * counts its block as lost. Without groups, the result is a lower bound. */
static int find_margin(const struct cluster_status *status,
                       const struct replica_status *leader,
                       int n_down)
{
    size_t n_groups =
        leader->reply != nullptr ? leader->reply->n_margin_group : 0;
    int least = leader->margin - n_down;
    int margin = n_groups > 0 ? leader->margin : least;

    for (size_t i = 0; i < n_groups; i++) {
        const Gabion__MarginGroup *group = leader->reply->margin_group[i];
        int n = n_down - count_absent(status, group->lacking, group->n_lacking);

        if (group->n_holder > 0) {
            n = MIN(n, count_absent(status, group->holder, group->n_holder));
        }
        margin = MIN(margin, group->margin - MAX(n, 0));
    }
    return MAX(margin, least);
}

/* Count the absent nodes whose blocks a margin may include. */
static int count_down_anywhere(const struct cluster_status *status)
{
    int n = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        const struct cluster_node *node = &status->map->nodes[i];

        n += !node->is_dead && node->incarnation != 0 &&
             !has_blocks(&status->nodes[i]);
    }
    return n;
}

/* The margin of a shard's queued objects if all absent nodes that may have
 * their blocks belong to one stripe. That can be so while blocks are misplaced,
 * although no partition has these nodes in common. Only objects that were
 * queued for skipping nodes of the present layout are known to be in place. */
static int find_least_margin(const struct cluster_status *status,
                             const struct replica_status *leader)
{
    const Gabion__ShardStatsReply *reply = leader->reply;
    int n_anywhere = count_down_anywhere(status);
    int least =
        reply->n_margin_group > 0 ? INT_MAX : leader->margin - n_anywhere;

    for (size_t i = 0; i < reply->n_margin_group; i++) {
        const Gabion__MarginGroup *group = reply->margin_group[i];

        if (group->n_holder > 0) {
            least =
                MIN(least, group->margin - count_absent(status, group->holder,
                                                        group->n_holder));
        } else if (group->may_be_misplaced || group->n_lacking == 0) {
            least = MIN(least, group->margin - n_anywhere);
        }
    }
    return least;
}

/* Keep the weakest of the shards' outdated policies. */
static void add_outdated(uint32_t policy, struct repair_status *repair)
{
    if (policy != 0 && policy_is_valid(policy) &&
        (repair->outdated_policy == 0 ||
         policy_m(policy) < policy_m(repair->outdated_policy))) {
        repair->outdated_policy = policy;
    }
}

/* Deleted objects also leave the queue, which is no sign of progress. */
static uint64_t estimate_left_s(const struct replica_status *leader)
{
    uint64_t n = leader->n_repair - MIN(leader->n_lost, leader->n_repair);

    return leader->repair_bytes_per_s > 0 && leader->repair_objects_per_hour > 0
               ? n * 3600 / leader->repair_objects_per_hour + 1
               : 0;
}

enum repair_obstacle status_find_obstacle(const struct repair_status *repair)
{
    if (repair->n_nodes_needed > 0) {
        return OBSTACLE_TOO_FEW_NODES;
    }
    if (repair->n_absent > 0) {
        return OBSTACLE_NODES_DOWN;
    }
    return repair->has_full_nodes && repair->bytes_per_s == 0 ? OBSTACLE_SPACE
                                                              : OBSTACLE_NONE;
}

struct repair_status status_repair(const struct cluster_status *status)
{
    const struct policy_list used = status_list_policies(status);
    int n_down = count_down_assigned(status) + count_down_draining(status);
    int least = INT_MAX;
    struct repair_status repair = {
        .margin = INT_MAX,
        .margin_max = INT_MAX,
        .has_full_nodes = status_space_get(status).data.full.n > 0,
    };

    for (size_t i = 0; i < used.n; i++) {
        add_policy(status, used.policies[i], &repair);
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];
        const struct replica_status *leader = shard->leader;

        repair.n_unchecked_shards += !is_checked(status, leader);
        if (leader != nullptr && leader->n_repair > 0) {
            repair.margin =
                MIN(repair.margin, find_margin(status, leader, n_down));
            least = MIN(least, find_least_margin(status, leader));
            repair.n_objects += leader->n_repair;
            repair.n_endangered += leader->n_endangered;
            repair.n_lost += leader->n_lost;
            repair.bytes_per_s += leader->repair_bytes_per_s;
            repair.left_s = MAX(estimate_left_s(leader), repair.left_s);
        }
        if (leader != nullptr) {
            add_outdated(leader->reply->outdated_policy, &repair);
            repair.n_searching_shards += leader->reply->searches_outdated;
            repair.n_narrow += leader->reply->n_narrow;
            repair.narrow_size += leader->reply->narrow_size;
            repair.n_rewrite += leader->n_rewrite;
            repair.rewrite_bytes_per_s += leader->rewrite_bytes_per_s;
        }
    }
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        repair.n_unverified += status->nodes[i].is_unverified;
        repair.n_damaged +=
            status->nodes[i].has_damage && !status->nodes[i].is_unverified;
    }
    repair.n_doubtful = repair.margin - MIN(least, repair.margin);
    if (status_find_obstacle(&repair) != OBSTACLE_NONE) {
        repair.left_s = 0;
    }
    return repair;
}
