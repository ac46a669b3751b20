/* Whether a further loss is one that the cluster promises to survive. In doubt
 * it is not. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/audit/audit.h"
#include "tests/sim/cluster/audit/census.h"

constexpr int METADATA_FILES = FILE_RAFT | FILE_SHARD | FILE_IDENTITY;

/* When the loss of each node's files was last permitted, or 0. */
static int64_t permitted_ns[NODES_MAX];

/* Likewise for any of its blocks. The census does not see a block whose header
 * is destroyed before the index has it. */
static int64_t block_loss_ns[NODES_MAX];

/* When a replica on each node was last removed from its group, or 0. */
static int64_t removed_ns[MANY_NODES_MAX];

/* A node that was declared dead loses its votes, even if it returns with its
 * files. A group of three then survives no loss until it has a new voter. */
void audit_note_log(const char *line, size_t size)
{
    static const char words[] = " step=\"remove\" replica=";

    if (memmem(line, size, words, sizeof words - 1) != nullptr) {
        const char *last = memrchr(line, '=', size);
        unsigned long id = strtoul(last + 1, nullptr, 10);

        assert(id >= 1 && id <= MANY_NODES_MAX);
        removed_ns[id - 1] = now_ns();
    }
}

static bool has_damaged_metadata(const struct disk *disk)
{
    for (const struct damage *damage = disk != nullptr ? disk_damages(disk)
                                                       : nullptr;
         damage != nullptr; damage = damage->next) {
        if ((damage->kind & METADATA_FILES) != 0 &&
            !claim_has_shards_healed(damage->gone_ns)) {
            return true;
        }
    }
    return false;
}

static bool may_lack_votes(const struct sim_node *node)
{
    return !claim_has_shards_healed(permitted_ns[node->id - 1]) ||
           !claim_has_shards_healed(removed_ns[node->id - 1]) ||
           (cluster_has(node) && (has_damaged_metadata(node->disk) ||
                                  has_damaged_metadata(node->ssd)));
}

/* The voters of a group may differ from the replicas in the map, so only one
 * node at a time may lack its votes. */
static bool do_shards_survive(const struct sim_node *node)
{
    const struct claim *claim = claim_latest();

    for (unsigned i = 0; i < claim->n_shards; i++) {
        if (__builtin_popcount(claim->shards[i].replicas) < 3) {
            return false;
        }
    }
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (&sim_cluster.nodes[i] != node &&
            may_lack_votes(&sim_cluster.nodes[i])) {
            return false;
        }
    }
    return true;
}

/* The blocks that the stripe has apart from those of `node`. Of two copies of a
 * block one is surplus and may vanish, so both must be safe. */
static unsigned count_safe(const struct counted *object,
                           unsigned stripe,
                           const struct sim_node *node,
                           bool *ret_has_damage)
{
    struct spread intact = spread_of(object, stripe, COPY_INTACT);
    struct spread damaged =
        spread_of(object, stripe, COPY_LATENT | COPY_MARKED);
    uint64_t unsafe;

    for (unsigned i = 0; i < NODES_MAX; i++) {
        damaged.held[i] &= ~intact.held[i];
    }
    *ret_has_damage = spread_on(&damaged, ~node_bit(node)) != 0;
    unsafe =
        spread_on(&damaged, ALL_NODES) | spread_on(&intact, node_bit(node));
    return (unsigned)__builtin_popcountll(spread_on(&intact, ALL_NODES) &
                                          ~unsafe);
}

/* The coding of an object without a row is unknown. Its writer stores one block
 * more than it needs, unless `min_write` says otherwise. */
static bool does_stripe_survive(const struct counted *object,
                                unsigned stripe,
                                const struct sim_node *node)
{
    bool has_lost;
    unsigned n_safe = count_safe(object, stripe, node, &has_lost);

    if (object->state != COUNTED_UNKNOWN) {
        return object->state == COUNTED_GARBAGE || n_safe >= object->k;
    }
    for (unsigned i = 0; i < NODES_MAX; i++) {
        has_lost |=
            i != node->id - 1 && block_loss_ns[i] > object->unwritten_ns;
    }
    return !has_lost &&
           (sim_cluster.min_write > sim_cluster.k || n_safe >= sim_cluster.k);
}

bool audit_permits_block_loss(const struct sim_node *node)
{
    struct sim_census *census = sim_census_take();
    bool is_permitted = census->is_complete && sim_cluster.m > 0;

    for (size_t i = 0; is_permitted && i < census->copies.n; i++) {
        const struct copy *copy = &census->copies.items[i];

        is_permitted =
            copy->node != node || copy->state != COPY_INTACT ||
            does_stripe_survive(sim_census_find(census, copy->object),
                                copy->stripe, node);
    }
    sim_census_free(census);
    if (is_permitted) {
        block_loss_ns[node->id - 1] = now_ns();
    }
    return is_permitted;
}

bool audit_permits_loss(const struct sim_node *node)
{
    if (!do_shards_survive(node) || !audit_permits_block_loss(node)) {
        return false;
    }
    permitted_ns[node->id - 1] = now_ns();
    return true;
}
