#include "storaged/membership/slot_relief.h"

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/legacy_map.h"

/* The most that may remain of the pressure. A smaller gain could be noise, and
 * the slots might move back. */
#define PRESSURE_LEFT 0.8

/* The cost of a step is the highest pressure afterwards. Moved inodes add to it
 * with the first weight, and uneven numbers of slots break ties. */
#define MOVED_WEIGHT  0.125
#define UNEVEN_WEIGHT 1e-9

/* Less than this fraction of `excess` is few inodes. */
#define FEW_DIVISOR 128u

struct range {
    unsigned first;
    unsigned end;
};

struct step {
    struct range part; /* of the source */
    uint32_t receiver;
    uint32_t heir; /* the receiver itself, if that keeps its range */
    double cost;
};

struct search {
    const struct slot_relief *relief; /* borrowed */
    const uint8_t *shards;            /* borrowed: by slot */
    uint32_t source;
    struct range ranges[SHARDS_MAX];
    struct slot_load limit;
    struct slot_load total; /* of the source */
    uint64_t highest;       /* number of inodes in a shard */
    struct step best;       /* `part.end` is 0 if there is none */
};

struct slot_relief_limits slot_relief_limits(void)
{
    return (struct slot_relief_limits){
        .excess = { .n_inodes = 131072, .requests_per_min = 60000 },
        .sample_ms = 60000,
        .n_samples = 5,
        .retry_ms = 3600000,
    };
}

static struct slot_load plus(struct slot_load a, struct slot_load b)
{
    return (struct slot_load){ a.n_inodes + b.n_inodes,
                               a.requests_per_min + b.requests_per_min };
}

static struct slot_load minus(struct slot_load a, struct slot_load b)
{
    return (struct slot_load){ a.n_inodes - b.n_inodes,
                               a.requests_per_min - b.requests_per_min };
}

static struct slot_load find_limit(const struct slot_relief *relief)
{
    struct slot_load sum = { 0 };
    struct slot_load highest = { 0 };

    assert(relief->n_shards >= 2 && relief->n_shards <= SHARDS_MAX);
    for (size_t i = 0; i < relief->n_shards; i++) {
        struct slot_load load = relief->shards[i];

        sum = plus(sum, load);
        highest.n_inodes = MAX(highest.n_inodes, load.n_inodes);
        highest.requests_per_min =
            MAX(highest.requests_per_min, load.requests_per_min);
    }
    sum = minus(sum, highest);
    sum.n_inodes = 2 * sum.n_inodes / (relief->n_shards - 1);
    sum.requests_per_min = 2 * sum.requests_per_min / (relief->n_shards - 1);
    return plus(sum, relief->excess);
}

static double pressure(struct slot_load load, struct slot_load limit)
{
    return MAX((double)load.n_inodes / (double)limit.n_inodes,
               (double)load.requests_per_min / (double)limit.requests_per_min);
}

double slot_relief_pressure(const struct slot_relief *relief, uint32_t shard)
{
    return pressure(relief->shards[shard], find_limit(relief));
}

static double square(uint64_t n)
{
    return (double)n * (double)n;
}

/* Requests come and go, and the next job may need the shards that are idle now.
 * A move for a passing load must therefore be one that no other undoes: it
 * raises the sum of the squares of the shards' inodes, and overloads no shard
 * with them. Only a finite number of such moves can follow one another. */
static bool is_final(const struct search *search,
                     const struct step *step,
                     struct slot_load part,
                     struct slot_load merged)
{
    const struct slot_relief *relief = search->relief;
    uint64_t n_all = search->total.n_inodes;
    double before =
        square(n_all) + square(relief->shards[step->receiver].n_inodes);
    double after = square(n_all - part.n_inodes) + square(merged.n_inodes);
    /* The limit leaves out the highest shard, which may be this one then. */
    uint64_t n_lower =
        2 * (merged.n_inodes - MIN(merged.n_inodes, search->highest)) /
        (relief->n_shards - 1);

    if (step->heir != step->receiver) {
        before += square(relief->shards[step->heir].n_inodes);
        after += square(part.n_inodes);
    }
    return after > before && merged.n_inodes + n_lower < search->limit.n_inodes;
}

/* A move of few inodes costs too little to matter. */
static bool is_worthwhile(const struct search *search,
                          const struct step *step,
                          struct slot_load part,
                          struct slot_load merged,
                          uint64_t n_moved)
{
    return search->relief->is_lasting ||
           search->total.n_inodes > search->limit.n_inodes ||
           n_moved < search->relief->excess.n_inodes / FEW_DIVISOR ||
           is_final(search, step, part, merged);
}

/* Keep the step, whose part has the load `part`, if it is the best so far. */
static void consider(struct search *search,
                     struct step step,
                     struct slot_load part)
{
    const struct slot_relief *relief = search->relief;
    struct range all = search->ranges[search->source];
    bool has_heir = step.heir != step.receiver;
    struct slot_load own = relief->shards[step.receiver];
    struct slot_load merged =
        plus(own, has_heir ? relief->shards[step.heir] : part);
    uint64_t n_moved = part.n_inodes + (has_heir ? own.n_inodes : 0);
    unsigned n_slots = step.part.end - step.part.first;
    double peak = pressure(minus(search->total, part), search->limit);

    assert(step.receiver != search->source && step.part.first > 0);
    assert(step.part.first < step.part.end && n_slots < all.end - all.first);
    assert(step.part.first == all.first || step.part.end == all.end);
    peak = MAX(peak, pressure(part, search->limit));
    peak = MAX(peak, pressure(merged, search->limit));
    if (step.heir == search->source || relief->is_excluded[step.receiver] ||
        relief->is_excluded[step.heir] ||
        !is_worthwhile(search, &step, part, merged, n_moved) ||
        peak >= PRESSURE_LEFT * pressure(search->total, search->limit)) {
        return;
    }
    step.cost =
        peak + MOVED_WEIGHT * (double)n_moved / (double)search->limit.n_inodes +
        UNEVEN_WEIGHT *
            (has_heir + MAX(n_slots, all.end - all.first - n_slots));
    if (search->best.part.end == 0 || step.cost < search->best.cost) {
        search->best = step;
    }
}

/* Consider each receiver for one end of the source. Slot 0 cannot move. */
static void offer(struct search *search,
                  struct range part,
                  struct slot_load load)
{
    for (uint32_t i = 0; part.first > 0 && i < search->relief->n_shards; i++) {
        struct range own = search->ranges[i];
        struct step step = { .part = part, .receiver = i, .heir = i };

        if (own.end == part.first || own.first == part.end) {
            consider(search, step, load);
        }
        if (i == search->source || own.first == 0) {
            continue;
        }
        step.heir = search->shards[own.first - 1];
        consider(search, step, load);
        if (own.end < METADATA_SLOTS) {
            step.heir = search->shards[own.end];
            consider(search, step, load);
        }
    }
}

static void assign(uint8_t *shards, struct range range, uint32_t shard)
{
    memset(&shards[range.first], (int)shard, range.end - range.first);
}

bool slot_relief_plan(const struct slot_relief *relief,
                      uint32_t source,
                      uint8_t shards[METADATA_SLOTS])
{
    struct search search = { relief, shards, source,
                             .limit = find_limit(relief) };
    const struct range *all = &search.ranges[source];
    struct slot_load low = { 0 };

    if (!legacy_map_has_ranges(shards, relief->n_shards)) {
        return false;
    }
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        struct range *range = &search.ranges[shards[slot]];

        *range =
            (struct range){ range->end == 0 ? slot : range->first, slot + 1 };
        if (shards[slot] == source) {
            search.total = plus(search.total, relief->slots[slot]);
        }
    }
    for (size_t i = 0; i < relief->n_shards; i++) {
        search.highest = MAX(search.highest, relief->shards[i].n_inodes);
    }
    for (unsigned cut = all->first + 1; cut < all->end; cut++) {
        low = plus(low, relief->slots[cut - 1]);
        offer(&search, (struct range){ all->first, cut }, low);
        offer(&search, (struct range){ cut, all->end },
              minus(search.total, low));
    }
    if (search.best.part.end == 0) {
        return false;
    }
    assign(shards, search.ranges[search.best.receiver], search.best.heir);
    assign(shards, search.best.part, search.best.receiver);
    assert(legacy_map_has_ranges(shards, relief->n_shards));
    return true;
}
