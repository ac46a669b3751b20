#include "ctl/status/slot_balance.h"

#include <assert.h>
#include <inttypes.h>
#include <stdbool.h>
#include <sys/param.h>

#include "proto/cluster_slots.h"

/* The least weight of a slot, in inodes. */
#define EMPTY_WEIGHT 64u

#define NO_SHARD SHARDS_MAX

struct plan {
    uint8_t *shards; /* borrowed: by slot */
    size_t n_shards;
    uint64_t weights[METADATA_SLOTS];
    bool is_fixed[METADATA_SLOTS];
    uint64_t loads[SHARDS_MAX];
    bool is_exhausted[SHARDS_MAX]; /* it has no slot worth moving */
    uint64_t share;                /* the load that each shard should have */
};

/* A slot cannot be divided. One that exceeds a share fills a shard, and the
 * rest is shared among the others: its weight is cut until it equals a share.
 */
static void weigh(struct plan *plan, const uint64_t *inodes)
{
    uint64_t total = 0;
    uint64_t previous;
    uint64_t empty;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        total += inodes[slot];
    }
    empty = EMPTY_WEIGHT + total / METADATA_SLOTS / 8;
    plan->share = UINT64_MAX;
    do {
        previous = plan->share;
        total = 0;
        for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
            plan->weights[slot] = MIN(inodes[slot] + empty, previous);
            total += plan->weights[slot];
        }
        plan->share = total / plan->n_shards;
    } while (plan->share < previous);
    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        plan->loads[plan->shards[slot]] += plan->weights[slot];
    }
}

/* The heaviest movable slot of the shard that weighs at most `limit`, or
 * METADATA_SLOTS. Of equal ones the last, so that ranges stay together. */
static unsigned find_slot(const struct plan *plan, size_t shard, uint64_t limit)
{
    unsigned best = METADATA_SLOTS;

    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        if (plan->shards[slot] == shard && !plan->is_fixed[slot] &&
            plan->weights[slot] <= limit &&
            (best == METADATA_SLOTS ||
             plan->weights[slot] >= plan->weights[best])) {
            best = slot;
        }
    }
    return best;
}

/* A slot that fills most of a shard stays, and the lighter ones leave. Slot 0
 * cannot leave, so if it is such a slot, all others of its shard may. */
static void fix_heavy_slots(struct plan *plan)
{
    for (size_t shard = 0; shard < plan->n_shards; shard++) {
        unsigned slot = find_slot(plan, shard, UINT64_MAX);
        bool has_fixed =
            shard == plan->shards[0] && plan->weights[0] > plan->share / 2;

        if (slot < METADATA_SLOTS && !has_fixed) {
            plan->is_fixed[slot] = plan->weights[slot] > plan->share / 2;
        }
    }
}

/* Move slots until one of the two shards has about its share. Returns whether
 * any has moved. */
static bool transfer(struct plan *plan, size_t from, size_t to)
{
    uint64_t *loads = plan->loads;
    bool has_moved = false;

    while (loads[from] > plan->share && loads[to] < plan->share) {
        uint64_t wanted =
            MIN(loads[from] - plan->share, plan->share - loads[to]);
        unsigned slot = find_slot(plan, from, wanted);

        if (slot == METADATA_SLOTS && !has_moved) {
            /* Any slot that is lighter than the gap narrows it. */
            slot = find_slot(plan, from, loads[from] - loads[to] - 1);
        }
        if (slot == METADATA_SLOTS) {
            break;
        }
        plan->shards[slot] = (uint8_t)to;
        plan->is_fixed[slot] = true;
        loads[from] -= plan->weights[slot];
        loads[to] += plan->weights[slot];
        has_moved = true;
    }
    return has_moved;
}

/* The heaviest shard that can give, and the lightest one. Returns false if they
 * are close enough to their share. */
static bool find_pair(const struct plan *plan, size_t *ret_from, size_t *ret_to)
{
    const uint64_t *loads = plan->loads;
    size_t from = NO_SHARD;
    size_t to = 0;

    for (size_t i = 0; i < plan->n_shards; i++) {
        if (!plan->is_exhausted[i] &&
            (from == NO_SHARD || loads[i] > loads[from])) {
            from = i;
        }
        to = loads[i] < loads[to] ? i : to;
    }
    *ret_from = from;
    *ret_to = to;
    return from != NO_SHARD && (loads[from] > plan->share + plan->share / 10 ||
                                loads[to] < plan->share - plan->share / 10);
}

void slot_balance_plan(const uint64_t inodes[METADATA_SLOTS],
                       size_t n_shards,
                       uint8_t shards[METADATA_SLOTS])
{
    struct plan plan = { .n_shards = n_shards, .is_fixed = { true } };
    size_t from;
    size_t to;

    assert(n_shards > 0 && n_shards <= SHARDS_MAX);
    plan.shards = shards;
    weigh(&plan, inodes);
    fix_heavy_slots(&plan);
    while (find_pair(&plan, &from, &to)) {
        plan.is_exhausted[from] = !transfer(&plan, from, to);
    }
}

void slot_balance_warn(const struct cluster_status *status,
                       status_warning_cb *report,
                       void *context)
{
    const struct shard_status *largest = NULL;
    struct errmsg warning;
    uint64_t mean = 0;

    for (size_t i = 0; i < status->n_shards; i++) {
        const struct shard_status *shard = &status->shards[i];

        if (shard->leader == NULL) {
            return;
        }
        mean += shard->leader->n_inodes / status->n_shards;
        if (largest == NULL ||
            shard->leader->n_inodes > largest->leader->n_inodes) {
            largest = shard;
        }
    }
    if (largest == NULL || cluster_slots_count_pending(status->map) > 0 ||
        largest->leader->n_inodes <= 2 * mean + SLOT_BALANCE_EXCESS) {
        return;
    }
    errmsg_set(&warning,
               "the metadata is unbalanced: shard %" PRIu32 " has %" PRIu64
               " inodes, and the mean is %" PRIu64
               ": run gabion shards rebalance",
               largest->id, largest->leader->n_inodes, mean);
    report(warning.text, context);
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
