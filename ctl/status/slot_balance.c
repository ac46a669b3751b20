#include "ctl/status/slot_balance.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_slots.h"
#include "cluster/map/legacy_map.h"

/* The least weight of a slot, in inodes. */
#define EMPTY_WEIGHT 64u

#define NO_SHARD SHARDS_MAX

struct plan {
    const uint64_t *inodes; /* borrowed: by slot */
    const uint8_t *shards;  /* borrowed: the current shard of each slot */
    size_t n_shards;
    uint64_t empty; /* the weight of an empty slot */
    uint64_t weights[METADATA_SLOTS];
    uint64_t total;                  /* of `weights` */
    unsigned bounds[SHARDS_MAX + 1]; /* range i ends before bounds[i + 1] */
    bool has_shard[SHARDS_MAX];      /* by range */
    bool has_range[SHARDS_MAX];      /* by shard */
};

/* A slot cannot be divided. One that exceeds a share fills a shard, and the
 * rest is shared among the others: its weight is cut until it equals a share.
 */
static void weigh(struct plan *plan)
{
    uint64_t n_inodes = 0;
    uint64_t share = UINT64_MAX;
    uint64_t previous;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        n_inodes += plan->inodes[slot];
    }
    plan->empty = EMPTY_WEIGHT + n_inodes / METADATA_SLOTS / 8;
    do {
        previous = share;
        plan->total = 0;
        for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
            plan->weights[slot] =
                MIN(plan->inodes[slot] + plan->empty, previous);
            plan->total += plan->weights[slot];
        }
        share = plan->total / plan->n_shards;
    } while (share < previous);
}

/* Cut the slots into a range for each shard. A range ends where its weight is
 * nearest to an equal share of the weight that is left. */
static void cut_ranges(struct plan *plan)
{
    uint64_t left = plan->total;
    unsigned slot = 0;

    for (size_t range = 0; range < plan->n_shards; range++) {
        size_t n_later = plan->n_shards - range - 1;
        uint64_t share = left / (n_later + 1);
        uint64_t load = 0;

        do {
            load += plan->weights[slot++];
        } while (slot < METADATA_SLOTS - n_later &&
                 load + plan->weights[slot] / 2 <= share);
        left -= load;
        plan->bounds[range + 1] = slot;
    }
    assert(slot == METADATA_SLOTS);
}

/* A range and a shard that could serve it. */
struct match {
    size_t range;
    size_t shard;
    uint64_t kept; /* the weight that the shard already has in the range */
};

/* Replace `best` if the range has a better match with a shard without range. */
static void match_range(const struct plan *plan,
                        size_t range,
                        struct match *best)
{
    uint64_t kept[SHARDS_MAX] = { 0 };

    for (unsigned slot = plan->bounds[range]; slot < plan->bounds[range + 1];
         slot++) {
        kept[plan->shards[slot]] += plan->inodes[slot] + plan->empty;
    }
    for (size_t shard = 0; shard < plan->n_shards; shard++) {
        if (!plan->has_range[shard] &&
            (best->shard == NO_SHARD || kept[shard] > best->kept)) {
            *best = (struct match){ range, shard, kept[shard] };
        }
    }
}

/* Give each range to a shard, the pair that keeps the most in place first. The
 * first range has slot 0, which cannot move. */
static void assign_ranges(struct plan *plan, uint8_t ret_shards[METADATA_SLOTS])
{
    struct match best = { .range = 0, .shard = plan->shards[0] };

    while (best.shard != NO_SHARD) {
        unsigned first = plan->bounds[best.range];

        memset(&ret_shards[first], (int)best.shard,
               plan->bounds[best.range + 1] - first);
        plan->has_shard[best.range] = true;
        plan->has_range[best.shard] = true;
        best.shard = NO_SHARD;
        for (size_t range = 0; range < plan->n_shards; range++) {
            if (!plan->has_shard[range]) {
                match_range(plan, range, &best);
            }
        }
    }
}

/* The weight of the heaviest shard, if `shards` had the shard of each slot. */
static uint64_t find_peak(const struct plan *plan, const uint8_t *shards)
{
    uint64_t loads[SHARDS_MAX] = { 0 };
    uint64_t peak = 0;

    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        loads[shards[slot]] += plan->weights[slot];
        peak = MAX(peak, loads[shards[slot]]);
    }
    return peak;
}

void slot_balance_plan(const uint64_t inodes[METADATA_SLOTS],
                       size_t n_shards,
                       uint8_t shards[METADATA_SLOTS])
{
    struct plan plan = { .inodes = inodes,
                         .shards = shards,
                         .n_shards = n_shards };
    uint8_t planned[METADATA_SLOTS] = { 0 };
    uint64_t peak;

    assert(n_shards > 0 && n_shards <= SHARDS_MAX);
    weigh(&plan);
    cut_ranges(&plan);
    assign_ranges(&plan, planned);
    peak = find_peak(&plan, planned);
    if (!legacy_map_has_ranges(shards, n_shards) ||
        find_peak(&plan, shards) > peak + peak / 10) {
        memcpy(shards, planned, sizeof planned);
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
