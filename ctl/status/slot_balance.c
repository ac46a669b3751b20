#include "ctl/status/slot_balance.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_slots.h"
#include "common/sorted.h"

/* The least weight of a slot, in inodes. */
constexpr unsigned EMPTY_WEIGHT = 64;

struct slot {
    unsigned index;
    uint64_t weight;
};

DEFINE_ORDER(by_weight,
             struct slot,
             slot,
             slot->weight,
             DESCENDING(slot->index));

struct plan {
    struct slot slots[METADATA_SLOTS]; /* the lightest first */
    uint8_t shards[METADATA_SLOTS];    /* by the slot's index */
    uint64_t loads[SHARDS_MAX];        /* the weights of each shard's slots */
    uint64_t share;                    /* the mean load */
    size_t n_shards;
};

/* A slot cannot be divided. One that exceeds a share fills a shard, and the
 * rest is shared among the others: its weight is cut until it equals a share.
 */
static void weigh(struct plan *plan, const uint64_t *inodes)
{
    uint64_t n_inodes = 0;
    uint64_t empty;
    uint64_t previous;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        n_inodes += inodes[slot];
    }
    empty = EMPTY_WEIGHT + n_inodes / METADATA_SLOTS / 8;
    plan->share = UINT64_MAX;
    do {
        uint64_t total = 0;

        previous = plan->share;
        for (unsigned i = 0; i < METADATA_SLOTS; i++) {
            plan->slots[i] =
                (struct slot){ i, MIN(inodes[i] + empty, previous) };
            total += plan->slots[i].weight;
        }
        plan->share = total / plan->n_shards;
    } while (plan->share < previous);
    for (size_t i = 0; i < METADATA_SLOTS; i++) {
        plan->loads[plan->shards[i]] += plan->slots[i].weight;
    }
    SORT(plan->slots, METADATA_SLOTS, by_weight);
}

static size_t find_lightest(const struct plan *plan)
{
    size_t lightest = 0;

    for (size_t shard = 1; shard < plan->n_shards; shard++) {
        if (plan->loads[shard] < plan->loads[lightest]) {
            lightest = shard;
        }
    }
    return lightest;
}

/* Move slots off the shards that exceed their share, and return whether any has
 * moved. One shard is filled before the next, because each pair of shards takes
 * a move of its own. Each step brings two loads closer, so repetitions end. */
static bool relieve(struct plan *plan)
{
    size_t to = find_lightest(plan);
    bool has_moved = false;

    for (size_t i = 0; i < METADATA_SLOTS; i++) {
        const struct slot slot = plan->slots[i];
        uint64_t *load = &plan->loads[plan->shards[slot.index]];

        if (plan->loads[to] + slot.weight > plan->share) {
            to = find_lightest(plan);
        }
        if (slot.index != 0 && *load > plan->share &&
            plan->loads[to] + slot.weight < *load) {
            *load -= slot.weight;
            plan->loads[to] += slot.weight;
            plan->shards[slot.index] = (uint8_t)to;
            has_moved = true;
        }
    }
    return has_moved;
}

static uint64_t find_peak(const struct plan *plan)
{
    uint64_t peak = 0;

    for (size_t shard = 0; shard < plan->n_shards; shard++) {
        peak = MAX(peak, plan->loads[shard]);
    }
    return peak;
}

void slot_balance_plan(const uint64_t inodes[METADATA_SLOTS],
                       size_t n_shards,
                       uint8_t shards[METADATA_SLOTS])
{
    struct plan plan = { .n_shards = n_shards };
    bool has_empty;
    uint64_t peak;

    assert(n_shards > 0 && n_shards <= SHARDS_MAX);
    memcpy(plan.shards, shards, sizeof plan.shards);
    weigh(&plan, inodes);
    has_empty = plan.loads[find_lightest(&plan)] == 0;
    peak = find_peak(&plan);
    while (relieve(&plan)) {
    }
    if (has_empty || peak > find_peak(&plan) + find_peak(&plan) / 10) {
        memcpy(shards, plan.shards, sizeof plan.shards);
    }
}

void slot_balance_print_moves(const struct cluster_map *map, FILE *file)
{
    size_t n = cluster_slots_count_pending(map);

    if (n == 0) {
        return;
    }
    (void)fprintf(file, "slots: %zu to move", n);
    if (map->n_moves > 0) {
        (void)fprintf(file, ", now from shard %" PRIu32 " to shard %" PRIu32,
                      map->moves[0].from, map->moves[0].to);
    }
    (void)fputc('\n', file);
}
