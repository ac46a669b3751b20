#include "tests/sim/cluster/audit/victims.h"

#include <assert.h>
#include <limits.h>
#include <sys/param.h>

int victims_margin(const struct counted *object, unsigned nodes)
{
    int n_least = NODES_MAX;

    for (unsigned i = 0; i < object->n_stripes; i++) {
        struct spread spread = spread_of(object, i, COPY_INTACT);

        n_least = MIN(n_least, __builtin_popcountll(spread_on(&spread, nodes)));
    }
    return n_least - (int)object->k;
}

/* The lower the result, the worse it is to be left with only `nodes`. */
static int rate(const struct claim *claim,
                const struct sim_census *census,
                unsigned nodes)
{
    int blocks = NODES_MAX;
    int votes = NODES_MAX;

    for (size_t i = 0; i < census->n_objects; i++) {
        if (census->objects[i].state == COUNTED_LIVE) {
            int margin = victims_margin(&census->objects[i], nodes);

            blocks = MIN(blocks, margin);
        }
    }
    for (unsigned i = 0; i < claim->n_shards; i++) {
        const struct claimed_shard *shard = &claim->shards[i];

        votes = MIN(votes, __builtin_popcount(shard->up & nodes) -
                               __builtin_popcount(shard->replicas) / 2 - 1);
    }
    return blocks < 0 || votes < 0 ? MIN(blocks, votes) : blocks + votes;
}

unsigned victims_choose(const struct promise *promise,
                        const struct claim *claim,
                        const struct sim_census *census,
                        struct rng *rng)
{
    unsigned domains[NODES_MAX];
    unsigned n_domains = 0;
    unsigned worst = 0;
    unsigned n_equal = 0;
    int lowest = INT_MAX;

    assert((promise->among & ~claim->up) == 0);
    for (unsigned left = promise->among; left != 0; n_domains++) {
        domains[n_domains] =
            claim->domains[promise->domain][__builtin_ctz(left)] & left;
        left &= ~domains[n_domains];
    }
    for (unsigned set = 0; set < 1u << n_domains; set++) {
        unsigned victims = 0;
        int rating;

        if ((unsigned)__builtin_popcount(set) != MIN(promise->n, n_domains)) {
            continue;
        }
        for (unsigned i = 0; i < n_domains; i++) {
            victims |= (set & 1u << i) != 0 ? domains[i] : 0;
        }
        rating = rate(claim, census, claim->up & ~victims);
        n_equal = rating < lowest ? 0 : n_equal;
        if (rating <= lowest && rng_one_in(rng, ++n_equal)) {
            lowest = rating;
            worst = victims;
        }
    }
    return worst;
}
