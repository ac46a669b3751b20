#include "storaged/membership/slot_relief.h"

#include <assert.h>
#include <sys/param.h>

/* The most that may remain of the pressure. A smaller gain could be noise, and
 * the slots might move back. */
constexpr double PRESSURE_LEFT = 0.8;

/* The cost of a step is the highest pressure afterwards. Moved inodes add to it
 * with the first weight, and uneven numbers of slots break ties. */
constexpr double MOVED_WEIGHT = 0.125;
constexpr double UNEVEN_WEIGHT = 1e-9;

/* Less than this fraction of `excess` is few inodes. */
constexpr unsigned FEW_DIVISOR = 128;

struct step {
    unsigned first; /* the slots that move, as indexes of `search.slots` */
    unsigned end;
    uint32_t receiver;
    double cost;
};

struct search {
    const struct slot_relief *relief; /* borrowed */
    uint32_t source;
    unsigned slots[METADATA_SLOTS]; /* of the source, ascending */
    unsigned n_slots;
    struct slot_load limit;
    struct slot_load total; /* of the source */
    uint64_t highest;       /* number of inodes in a shard */
    struct step best;       /* `end` is 0 if there is none */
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

    return after > before && merged.n_inodes + n_lower < search->limit.n_inodes;
}

/* A move of few inodes costs too little to matter. */
static bool is_worthwhile(const struct search *search,
                          const struct step *step,
                          struct slot_load part,
                          struct slot_load merged)
{
    return search->relief->is_lasting ||
           search->total.n_inodes > search->limit.n_inodes ||
           part.n_inodes < search->relief->excess.n_inodes / FEW_DIVISOR ||
           is_final(search, step, part, merged);
}

/* Keep the step, whose slots have the load `part`, if it is the best so far. */
static void consider(struct search *search,
                     struct step step,
                     struct slot_load part)
{
    const struct slot_relief *relief = search->relief;
    struct slot_load merged = plus(relief->shards[step.receiver], part);
    unsigned n_slots = step.end - step.first;
    double peak = MAX(pressure(minus(search->total, part), search->limit),
                      pressure(merged, search->limit));

    assert(step.first < step.end && n_slots < search->n_slots);
    if (!is_worthwhile(search, &step, part, merged) ||
        peak >= PRESSURE_LEFT * pressure(search->total, search->limit)) {
        return;
    }
    step.cost =
        peak +
        MOVED_WEIGHT * (double)part.n_inodes / (double)search->limit.n_inodes +
        UNEVEN_WEIGHT * MAX(n_slots, search->n_slots - n_slots);
    if (search->best.end == 0 || step.cost < search->best.cost) {
        search->best = step;
    }
}

/* Consider each receiver for one end of the source. Slot 0 cannot move. */
static void offer(struct search *search,
                  unsigned first,
                  unsigned end,
                  struct slot_load load)
{
    for (uint32_t i = 0;
         search->slots[first] != 0 && i < search->relief->n_shards; i++) {
        if (i != search->source && !search->relief->is_excluded[i]) {
            consider(search, (struct step){ first, end, .receiver = i }, load);
        }
    }
}

bool slot_relief_plan(const struct slot_relief *relief,
                      uint32_t source,
                      uint8_t shards[METADATA_SLOTS])
{
    struct search search = { relief, source, .limit = find_limit(relief) };
    struct slot_load low = { 0 };

    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        if (shards[slot] == source) {
            search.slots[search.n_slots++] = slot;
            search.total = plus(search.total, relief->slots[slot]);
        }
    }
    for (size_t i = 0; i < relief->n_shards; i++) {
        search.highest = MAX(search.highest, relief->shards[i].n_inodes);
    }
    for (unsigned cut = 1; cut < search.n_slots; cut++) {
        low = plus(low, relief->slots[search.slots[cut - 1]]);
        offer(&search, 0, cut, low);
        offer(&search, cut, search.n_slots, minus(search.total, low));
    }
    for (unsigned i = search.best.first; i < search.best.end; i++) {
        shards[search.slots[i]] = (uint8_t)search.best.receiver;
    }
    return search.best.end != 0;
}
