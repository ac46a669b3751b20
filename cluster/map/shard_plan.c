#include "cluster/map/shard_plan.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/validate/validate.h"
#include "common/sorted.h"

/* A node and the replicas assigned to it so far. */
struct holder {
    uint32_t id, zone, host, weight; /* as in struct placement_node */
    uint32_t n_led;                  /* shards that prefer it as their leader */
    uint32_t n_replicas;             /* shards that it replicates */
    bool is_chosen;                  /* for the shard at hand */
    uint32_t n_in_zone;              /* chosen nodes in its zone */
    uint32_t n_on_host;              /* of those, on its host */
    uint64_t lot;                    /* drawn for the shard at hand */
};

/* Which of its counts a node is chosen by. */
enum duty {
    LEADER,
    REPLICA
};

DEFINE_ORDER(by_id, struct holder, holder, holder->id);

static uint64_t mix64(uint64_t x)
{
    x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9u;
    x = (x ^ x >> 27) * 0x94d049bb133111ebu;
    return x ^ x >> 31;
}

/* Compare the loads (count + 1) / weight that two nodes would have if chosen.
 * Negative if that of `a` is lower. */
static int compare_loads(uint32_t a_count,
                         uint32_t a_weight,
                         uint32_t b_count,
                         uint32_t b_weight)
{
    uint64_t a = (uint64_t)(a_count + 1) * b_weight;
    uint64_t b = (uint64_t)(b_count + 1) * a_weight;

    return (a > b) - (a < b);
}

/* Whether to prefer `a` to `b`. A tie between leaders goes to the node with
 * fewer replicas. A tie between replicas is broken pseudo-randomly, so that the
 * shards of one leader do not all have the same followers. */
static bool is_better(const struct holder *a,
                      const struct holder *b,
                      enum duty duty)
{
    int leads = compare_loads(a->n_led, a->weight, b->n_led, b->weight);
    int load =
        compare_loads(a->n_replicas, a->weight, b->n_replicas, b->weight);

    if (duty == LEADER) {
        return leads < 0 || (leads == 0 && load < 0);
    }
    return load < 0 || (load == 0 && a->lot < b->lot);
}

/* Negative if the zone of `a`, or else its host, has fewer chosen nodes. */
static int compare_crowds(const struct holder *a, const struct holder *b)
{
    return a->n_in_zone != b->n_in_zone ? (int)a->n_in_zone - (int)b->n_in_zone
                                        : (int)a->n_on_host - (int)b->n_on_host;
}

/* Choose the shard's next node. A remaining tie goes to the lowest id. */
static struct holder *choose(struct holder *holders, size_t n, enum duty duty)
{
    struct holder *best = nullptr;

    for (size_t i = 0; i < n; i++) {
        struct holder *node = &holders[i];

        if (node->is_chosen) {
            continue;
        }
        if (best == nullptr || compare_crowds(node, best) < 0 ||
            (compare_crowds(node, best) == 0 && is_better(node, best, duty))) {
            best = node;
        }
    }
    assert(best != nullptr);
    return best;
}

/* A node of zone 0 is a zone of its own. */
static void mark_chosen(struct holder *holders, size_t n, struct holder *node)
{
    node->is_chosen = true;
    node->n_replicas++;
    for (size_t i = 0; i < n; i++) {
        if (node->zone != 0 && holders[i].zone == node->zone) {
            holders[i].n_in_zone++;
            holders[i].n_on_host +=
                node->host != 0 && holders[i].host == node->host;
        }
    }
}

static void deal(struct holder *holders,
                 size_t n,
                 uint32_t n_replicas,
                 struct cluster_shard *shard)
{
    for (size_t i = 0; i < n; i++) {
        holders[i].is_chosen = false;
        holders[i].n_in_zone = 0;
        holders[i].n_on_host = 0;
        holders[i].lot = mix64((uint64_t)shard->id << 32 | holders[i].id);
    }
    while (shard->n_replicas < n_replicas) {
        bool leads = shard->n_replicas == 0;
        struct holder *node = choose(holders, n, leads ? LEADER : REPLICA);

        node->n_led += leads;
        mark_chosen(holders, n, node);
        shard->replicas[shard->n_replicas++] = node->id;
    }
}

int shard_plan(const struct placement_node *nodes,
               size_t n_nodes,
               uint32_t n_shards,
               uint32_t n_replicas,
               struct cluster_shard **ret_shards)
{
    struct holder *holders = calloc(n_nodes, sizeof *holders);
    struct cluster_shard *shards = calloc(n_shards, sizeof *shards);

    assert(n_shards > 0 && n_shards <= SHARDS_MAX);
    assert(n_replicas > 0 && n_replicas <= REPLICAS_MAX);
    assert(n_replicas <= n_nodes);
    if (holders == nullptr || shards == nullptr) {
        free(holders);
        free(shards);
        return -ENOMEM;
    }
    for (size_t i = 0; i < n_nodes; i++) {
        holders[i] = (struct holder){ .id = nodes[i].id,
                                      .zone = nodes[i].zone,
                                      .host = nodes[i].host,
                                      .weight = nodes[i].weight };
    }
    SORT(holders, n_nodes, by_id);
    for (uint32_t i = 0; i < n_shards; i++) {
        shards[i].id = i;
        shards[i].first_slot = i * METADATA_SLOTS / n_shards;
        shards[i].last_slot = (i + 1) * METADATA_SLOTS / n_shards - 1;
        deal(holders, n_nodes, n_replicas, &shards[i]);
    }
    free(holders);
    *ret_shards = shards;
    return 0;
}
