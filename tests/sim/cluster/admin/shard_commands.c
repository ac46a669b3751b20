/* Commands that add shards and move slots: see operations.md. */
#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/cluster.h"

constexpr unsigned N_SLOTS = 1024;
constexpr unsigned ADDED_MAX = 2;

static unsigned n_added; /* at least */

static bool grow(struct rng *rng)
{
    if (n_added == ADDED_MAX) {
        return false;
    }
    if (!administrator_change(gabion_start("shards grow %u --no-wait",
                                           sim_cluster.n_shards + n_added + 1),
                              rng)) {
        return false;
    }
    n_added++;
    return true;
}

static bool move(struct rng *rng)
{
    unsigned first = (unsigned)rng_scale(rng, 1, N_SLOTS - 1);
    unsigned last = first + (unsigned)rng_below(rng, N_SLOTS - first);
    unsigned shard = (unsigned)rng_below(rng, sim_cluster.n_shards + n_added);

    return administrator_change(
        gabion_start("shards move %u-%u %u %s", first, last, shard,
                     rng_one_in(rng, 2) ? "--no-wait" : ""),
        rng);
}

static bool rebalance(struct rng *rng)
{
    return administrator_change(gabion_start("shards rebalance"), rng);
}

static bool cancel(struct rng *rng)
{
    return administrator_change(gabion_start("shards cancel --no-wait"), rng);
}

const struct action shard_commands[] = {
    { "admin.shards_grow", 70, 60, grow },
    { "admin.shards_move", 70, 100, move },
    { "admin.shards_rebalance", 50, 50, rebalance },
    { "admin.shards_cancel", 40, 30, cancel },
    { 0 },
};

/* The final checks need slots that stay in place. */
void shard_commands_finish(void)
{
    (void)gabion_require(SETTLE_NS, "config set manual_shards yes");
    (void)gabion_require(SETTLE_NS, "shards wait");
}
