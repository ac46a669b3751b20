#include "ctl/status/policy_choice.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/object/policy.h"

constexpr unsigned USUAL_NINES = 11;

/* Disks of one nominal size differ a little. That must not decide. */
constexpr double CAPACITY_NOISE = 1.005;

/* The most hosts, or disks for each host, that are proposed. */
constexpr unsigned ADDED_MAX = 32;

struct goal {
    uint32_t nines;
    bool spares_host; /* it accepts writes without a host */
    bool survives_domain;
};

/* ----------------------------------------------------------------- policies */

static const struct pool_spread *spread_of(const struct disk_pool *pool,
                                           uint32_t policy)
{
    assert(pool->n_disks > 0);
    return &pool->spread[MIN(policy_k(policy) + policy_m(policy),
                             pool->n_disks)];
}

static double capacity_of(const struct disk_pool *pool, uint32_t policy)
{
    return spread_of(pool, policy)->bytes * policy_k(policy);
}

static uint32_t count_losable_hosts(const struct disk_pool *pool,
                                    uint32_t policy)
{
    return policy_m(policy) / spread_of(pool, policy)->on_host;
}

static uint32_t count_losable_domains(const struct disk_pool *pool,
                                      uint32_t policy)
{
    return policy_m(policy) / spread_of(pool, policy)->in_domain;
}

/* A write needs k + 1 nodes of its list, and a majority of its shard. */
static bool is_available(const struct disk_pool *pool,
                         const struct goal *goal,
                         const struct policy_choice *choice)
{
    uint32_t k = policy_k(choice->policy);
    uint32_t width =
        placement_shape_for(pool->n_disks, k + policy_m(choice->policy)).width;
    uint32_t n_listed = MIN(pool->n_disks, width);
    uint32_t n_replicas = MIN(choice->n_replicas, n_listed);

    if (goal->survives_domain &&
        count_losable_domains(pool, choice->policy) == 0) {
        return false;
    }
    if (!goal->spares_host) {
        return n_listed - 1 > k && n_replicas > 2;
    }
    return count_losable_hosts(pool, choice->policy) > 0 &&
           n_listed - pool->spread[n_listed].on_host > k &&
           2 * pool->spread[n_replicas].on_host < n_replicas;
}

uint32_t policy_choice_default(uint32_t n_nodes)
{
    assert(n_nodes > 0);
    return n_nodes >= 6 ? policy_pack(4, 2)
                        : policy_pack(1, MIN(n_nodes, 3) - 1);
}

uint32_t policy_choice_full_replicas(const struct durability_basis *basis,
                                     uint32_t policy)
{
    uint32_t n = MIN(MIN(2 * policy_m(policy) + 1, REPLICAS_MAX),
                     basis->pool.n_disks + basis->n_other_nodes);

    return n > 2 ? n - (n % 2 == 0) : n;
}

/* Each replica slows commits, and a shard is rebuilt far sooner than a disk. So
 * it gets fewer than 2m+1 replicas if even its majority has the nines. */
static struct policy_choice assess(struct durability_basis basis,
                                   uint32_t policy,
                                   uint32_t nines)
{
    uint32_t n_max = policy_choice_full_replicas(&basis, policy);

    basis.n_replicas =
        MAX(basis.n_replicas, MIN(POLICY_CHOICE_REPLICAS, n_max));
    while (basis.n_replicas < n_max && durability_of_quorum(&basis) < nines) {
        basis.n_replicas = (basis.n_replicas + 1) | 1;
    }
    return (struct policy_choice){
        policy, basis.n_replicas,
        durability_estimate(&basis, policy).separate_nines
    };
}

/* The cheapest policy that reaches the goal, and the narrowest of equals.
 * Otherwise the most durable one that is available, if any. */
static struct policy_choice search(const struct durability_basis *basis,
                                   const struct goal *goal)
{
    const struct disk_pool *pool = &basis->pool;
    struct policy_choice best = { 0 };

    for (uint32_t n = 2; n <= MIN(pool->n_disks, EC_BLOCKS_MAX); n++) {
        for (uint32_t k = n - MIN(n - 1, EC_M_MAX); k < n && k <= EC_K_MAX;
             k++) {
            struct policy_choice next =
                assess(*basis, policy_pack(k, n - k), goal->nines);
            bool is_better =
                best.nines < goal->nines
                    ? next.nines > best.nines
                    : next.nines >= goal->nines &&
                          capacity_of(pool, next.policy) >
                              capacity_of(pool, best.policy) * CAPACITY_NOISE;

            if (is_better && is_available(pool, goal, &next)) {
                best = next;
            }
        }
    }
    return best;
}

/* --------------------------------------------------------- missing hardware */

enum growth {
    MORE_DISKS, /* in each host */
    MORE_HOSTS  /* like the largest; with zones, in each zone */
};

static bool has_zones(const struct disk_pool *pool)
{
    return pool->n_domains < pool->n_hosts;
}

/* Append the disks of the `step`-th addition to `disks`, which has `n`. Returns
 * their new number. */
static size_t grow(const struct durability_basis *basis,
                   enum growth growth,
                   uint32_t step,
                   struct pool_disk *disks,
                   size_t n)
{
    const struct disk_pool *pool = &basis->pool;

    for (const struct pool_disk *old = basis->disks;
         old < basis->disks + pool->n_disks; old++) {
        bool is_first = old == basis->disks;
        bool begins_domain = is_first || old[-1].domain != old->domain;
        struct pool_disk added = { old->domain, old->host, 0,
                                   pool->largest_bytes };
        uint32_t n_added = begins_domain || old[-1].host != old->host;

        if (growth == MORE_HOSTS) {
            added.host = UINT64_MAX - step;
            added.domain = has_zones(pool) ? old->domain : added.host;
            n_added = (has_zones(pool) ? begins_domain : is_first)
                          ? pool->on_host
                          : 0;
        }
        for (; n_added > 0 && n <= PLACEMENT_NODES_MAX; n_added--) {
            disks[n++] = added;
        }
    }
    return n;
}

/* How many additions reach the goal; 0: too many. */
static uint32_t count_missing(const struct durability_basis *basis,
                              const struct goal *goal,
                              enum growth growth,
                              struct arena *arena)
{
    struct durability_basis grown = *basis;
    size_t n = basis->pool.n_disks;

    grown.disks =
        ARENA_NEW(arena, struct pool_disk, MAX(n, PLACEMENT_NODES_MAX + 1));
    memcpy(grown.disks, basis->disks, n * sizeof *grown.disks);
    for (uint32_t step = 1; step <= ADDED_MAX; step++) {
        n = grow(basis, growth, step, grown.disks, n);
        if (n > PLACEMENT_NODES_MAX) {
            break;
        }
        grown.pool = disk_pool_describe(grown.disks, n);
        if (search(&grown, goal).nines >= goal->nines) {
            return step;
        }
    }
    return 0;
}

static const char *counted(uint32_t n, const char *noun, struct arena *arena)
{
    return arena_printf(arena, "%" PRIu32 " %s%s", n, noun, n == 1 ? "" : "s");
}

static const char *describe_missing(const struct durability_basis *basis,
                                    const struct goal *goal,
                                    struct arena *arena)
{
    const struct disk_pool *pool = &basis->pool;
    uint32_t n_disks = count_missing(basis, goal, MORE_DISKS, arena);
    uint32_t n_hosts =
        goal->spares_host ? count_missing(basis, goal, MORE_HOSTS, arena) : 0;
    const char *disks =
        arena_printf(arena, "%s%s", counted(n_disks, "disk", arena),
                     goal->spares_host ? " to each host" : "");
    const char *hosts =
        arena_printf(arena, "%s with %s%s", counted(n_hosts, "host", arena),
                     counted(pool->on_host, "disk", arena),
                     has_zones(pool) ? " to each zone" : "");

    if (n_disks + n_hosts == 0) {
        return "more disks of this kind are not enough, so ask for fewer nines";
    }
    return arena_printf(arena, "add %s%s%s", n_hosts > 0 ? hosts : "",
                        n_hosts > 0 && n_disks > 0 ? ", or " : "",
                        n_disks > 0 ? disks : "");
}

/* ---------------------------------------------------------------- interface */

static struct goal make_goal(const struct disk_pool *pool,
                             uint32_t current,
                             uint32_t nines)
{
    return (struct goal){ nines, pool->n_hosts > 1,
                          count_losable_domains(pool, current) > 0 };
}

int policy_choice_find(const struct durability_basis *basis,
                       uint32_t current,
                       uint32_t nines,
                       struct policy_choice *ret_choice,
                       struct errmsg *msg)
{
    const struct disk_pool *pool = &basis->pool;
    const struct goal goal = make_goal(pool, current, nines);
    const struct policy_choice best = search(basis, &goal);
    struct arena arena = { 0 };
    const char *most = "";

    assert(nines > 0);
    if (best.nines >= nines) {
        *ret_choice = best;
        return 0;
    }
    if (best.policy != 0) {
        char text[POLICY_TEXT_SIZE];

        policy_print_full(best.policy, text);
        most = arena_printf(&arena, " (the best is %s, with %.1f)", text,
                            MIN(best.nines, nines - 0.1));
    }
    errmsg_set(msg,
               "with %s on %s, no policy has %" PRIu32
               " nines and accepts writes while a %s is down%s: %s",
               counted(pool->n_disks, "disk", &arena),
               counted(pool->n_hosts, "host", &arena), nines,
               goal.spares_host ? "host" : "disk", most,
               describe_missing(basis, &goal, &arena));
    arena_close(&arena);
    return -ERANGE;
}

static bool is_no_worse(const struct disk_pool *pool,
                        uint32_t policy,
                        uint32_t current)
{
    return policy_m(policy) * policy_k(current) <=
               policy_m(current) * policy_k(policy) &&
           capacity_of(pool, policy) * CAPACITY_NOISE >=
               capacity_of(pool, current) &&
           count_losable_hosts(pool, policy) >=
               count_losable_hosts(pool, current) &&
           count_losable_domains(pool, policy) >=
               count_losable_domains(pool, current);
}

/* The suggestion is what --nines chooses for the highest goal that costs
 * nothing. Two hosts can meet no such goal, because one has a majority. */
struct policy_suggestion policy_choice_suggest(
    const struct durability_basis *basis,
    uint32_t current)
{
    const struct disk_pool *pool = &basis->pool;
    double nines = durability_estimate(basis, current).separate_nines;
    struct goal goal =
        make_goal(pool, current, MAX(USUAL_NINES, (uint32_t)nines + 3));
    struct policy_suggestion result = { 0 };
    char text[POLICY_TEXT_SIZE];

    goal.spares_host = pool->n_hosts > 2;
    for (; goal.nines > nines; goal.nines--) {
        struct policy_choice choice = search(basis, &goal);

        if (choice.nines < MAX(goal.nines, nines + 0.5) ||
            !is_no_worse(pool, choice.policy, current)) {
            continue;
        }
        result.choice = choice;
        if (pool->n_hosts == 2) {
            policy_print_full(choice.policy, text);
            (void)snprintf(result.command, sizeof result.command,
                           "gabion config set policy %s", text);
        } else {
            (void)snprintf(result.command, sizeof result.command,
                           "gabion durability --nines %" PRIu32, goal.nines);
        }
        break;
    }
    return result;
}
