#include "ctl/status/activity.h"

/* The increase of a counter; 0 if it was reset. */
static uint64_t increase(uint64_t before, uint64_t now)
{
    return now > before ? now - before : 0;
}

/* The entries that a replica has applied since the earlier sample. */
static uint64_t count_commits(const struct shard_status *before,
                              const struct replica_status *now)
{
    for (size_t i = 0; i < before->n_replicas; i++) {
        const struct replica_status *was = &before->replicas[i];

        if (was->node == now->node && was->up) {
            return increase(was->applied, now->applied);
        }
    }
    return 0;
}

static void add_node(struct activity *sum,
                     const struct cluster_status *before,
                     const struct cluster_status *now,
                     const struct node_status *node)
{
    const struct cluster_node *place = cluster_map_node(before->map, node->id);
    const struct node_status *was =
        place != nullptr ? &before->nodes[place - before->map->nodes] : nullptr;

    for (size_t i = 0; i < now->n_shards && i < before->n_shards; i++) {
        const struct replica_status *leader = now->shards[i].leader;

        if (leader != nullptr && leader->node == node->id) {
            sum->n_shards++;
            sum->n_commits += count_commits(&before->shards[i], leader);
        }
    }
    if (was == nullptr || !was->up || !node->up ||
        was->instance != node->instance) {
        return;
    }
    sum->put_bytes += increase(was->put_bytes, node->put_bytes);
    sum->get_bytes += increase(was->get_bytes, node->get_bytes);
    for (size_t i = 0; i < LATENCY_KINDS; i++) {
        sum->served[i].n += increase(was->served[i].n, node->served[i].n);
        sum->served[i].sum_ns +=
            increase(was->served[i].sum_ns, node->served[i].sum_ns);
    }
}

struct activity activity_of_node(const struct cluster_status *before,
                                 const struct cluster_status *now,
                                 size_t i)
{
    struct activity activity = { 0 };

    add_node(&activity, before, now, &now->nodes[i]);
    return activity;
}

struct activity activity_of_cluster(const struct cluster_status *before,
                                    const struct cluster_status *now)
{
    struct activity activity = { 0 };

    for (size_t i = 0; i < now->map->n_nodes; i++) {
        add_node(&activity, before, now, &now->nodes[i]);
    }
    return activity;
}

double activity_latency_ms(const struct activity *activity,
                           enum latency_kind kind)
{
    const struct served_calls *calls = &activity->served[kind];

    return calls->n > 0 ? (double)calls->sum_ns / (double)calls->n / 1e6 : -1;
}
