/* Chooses the nodes whose failure would do the most harm. */
#pragma once

#include "tests/sim/cluster/audit/census.h"

/* The promise that any `n` domains may fail, as far as they are in `among`. */
struct promise {
    enum domain domain;
    unsigned n;
    unsigned among; /* a set of nodes that are up */
};

/* The set of nodes within the promise that leaves the stripes and the shards
 * the least to spare. `rng` decides between equal sets. */
unsigned victims_choose(const struct promise *promise,
                        const struct claim *claim,
                        const struct sim_census *census,
                        struct rng *rng);

/* How many more blocks the object's worst stripe could lose if only `nodes`
 * were left. It is negative for an object that would be unreadable. */
int victims_margin(const struct counted *object, unsigned nodes);
