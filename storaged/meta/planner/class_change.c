#include "storaged/meta/planner/class_change.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "cluster/calls/leader_call.h"
#include "cluster/map/cluster_space.h"
#include "cluster/map/id_list.h"
#include "common/object/policy.h"
#include "proto/stubs.pb-c.h"
#include "storaged/membership/map_classes.h"

constexpr int ATTEMPT_MS = 2000;

/* Enough to get past one node that does not reply. */
constexpr int SEARCH_MS = 2500;

struct change {
    struct shard_calls calls;    /* with the current map, and the ShardStats */
    Gabion__ClusterMap *current; /* owned */
    const Gabion__ClusterMap *next; /* borrowed; has the same nodes */
};

static bool is_stored(const struct change *change, uint32_t tier)
{
    for (size_t i = 0; i < change->calls.map->n_shards; i++) {
        const Gabion__ShardStatsReply *reply =
            (const void *)change->calls.results[i].reply;

        if (id_list_has32(reply->policy, reply->n_policy, tier)) {
            return true;
        }
    }
    return false;
}

/* Whether stored data may get this coding and class when it becomes cold. */
static bool is_awaited(const struct change *change, uint32_t tier)
{
    const struct cluster_map *map = change->calls.map;

    for (size_t i = 0; i < map->n_hot_tiers; i++) {
        if (policy_shape(policy_cold(map->hot_tiers[i])) == tier &&
            is_stored(change, policy_shape(map->hot_tiers[i]))) {
            return true;
        }
    }
    return false;
}

/* A class that already lacks failure domains may still be rearranged. */
static int check_domains(const struct change *change,
                         uint32_t tier,
                         struct errmsg *msg)
{
    struct errmsg why = { "" };

    if (map_classes_check(change->current, tier, &why) != 0 ||
        map_classes_check(change->next, tier, &why) == 0) {
        return 0;
    }
    errmsg_set(msg, "after this change, %s", why.text);
    return -ENOSPC;
}

/* Remove the leaving nodes from `space`, and estimate the bytes that the others
 * take over. A disk that is down or new counts with the share of its weight. */
static double remove_leaving(const struct change *change,
                             struct cluster_space *space)
{
    const struct cluster_map *map = change->calls.map;
    struct {
        double stored, weight;
    } leaving = { 0 }, staying = { 0 };
    size_t n = 0;

    for (size_t i = 0; i < space->n; i++) {
        const struct node_space disk = space->nodes[i];
        const struct cluster_node *node = cluster_map_node(map, disk.node);

        if (change->next->node[node - map->nodes]->disk_class !=
            node->disk_class) {
            leaving.stored += (double)disk.stored;
            leaving.weight += node->weight;
        } else {
            staying.stored += (double)disk.stored;
            staying.weight += node->weight;
            space->nodes[n++] = disk;
        }
    }
    space->n = n;
    return MAX(leaving.stored,
               staying.stored * leaving.weight / MAX(staying.weight, 1));
}

static int check_space(const struct change *change,
                       uint32_t disk_class,
                       uint32_t n_blocks,
                       struct errmsg *msg)
{
    const struct objio_policy raw = { .k = n_blocks };
    struct cluster_space space = { 0 };
    uint64_t total, available;
    double needed;

    if (cluster_space_query(change->calls.rpc, change->calls.map, &space) !=
        0) {
        cluster_space_clear(&space);
        errmsg_set(msg, "cannot get the free space of any node");
        return -EAGAIN;
    }
    cluster_space_keep_class(&space, change->calls.map, disk_class);
    needed = remove_leaving(change, &space);
    cluster_space_sum(&space, &raw, &total, &available);
    cluster_space_clear(&space);
    if ((double)available >= needed) {
        return 0;
    }
    errmsg_set(msg,
               "the other nodes of class %s have too little space for its "
               "data: add such a disk or delete files first",
               disk_class_name(disk_class));
    return -ENOSPC;
}

/* The census has shown that no coding in use is wider than the table. */
static int check_class(const struct change *change,
                       const Gabion__ClassTable *table,
                       struct errmsg *msg)
{
    uint32_t widest = 0; /* of the stored codings */
    int rc = 0;

    for (uint32_t k = 1; k <= EC_K_MAX; k++) {
        for (uint32_t m = 0; m <= EC_M_MAX && k + m <= table->homes && rc == 0;
             m++) {
            uint32_t tier =
                policy_with_class(policy_pack(k, m), table->disk_class);
            bool has_data = is_stored(change, tier);

            widest = has_data ? MAX(widest, k + m) : widest;
            if (has_data || is_awaited(change, tier)) {
                rc = check_domains(change, tier, msg);
            }
        }
    }
    return rc == 0 && widest > 0
               ? check_space(change, table->disk_class, widest, msg)
               : rc;
}

static int query_shards(struct shard_calls *calls, struct errmsg *msg)
{
    Gabion__ShardStatsRequest request =
        SHARD_STATS_REQUEST(.cluster = calls->map->id);
    const struct shard_round round = {
        .method = &rpc_meta_shard_stats,
        .request = &request.base,
        .attempt_ms = ATTEMPT_MS,
        .search_ms = SEARCH_MS,
    };

    shard_calls_run(calls, &round);
    return shard_calls_check(calls, 0, msg) == 0 ? 0 : -EAGAIN;
}

int class_change_check(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       const Gabion__ClusterMap *next,
                       struct errmsg *msg)
{
    struct change change = { .calls = { .rpc = rpc, .map = map },
                             .current = cluster_map_encode(map),
                             .next = next };
    int rc = change.current != nullptr ? 0 : -ENOMEM;

    assert(next->n_node == map->n_nodes);
    for (size_t i = 0; i < next->n_class_table && rc == 0; i++) {
        const Gabion__ClassTable *table = next->class_table[i];

        if (map_classes_count(next, table->disk_class) <
            map_classes_count(change.current, table->disk_class)) {
            rc = query_shards(&change.calls, msg);
            rc = rc != 0 ? rc : check_class(&change, table, msg);
        }
    }
    shard_calls_close(&change.calls);
    gabion__cluster_map__free_unpacked(change.current, nullptr);
    return rc;
}
