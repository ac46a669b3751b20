/* All objects and the copies of their blocks, read from the disks in one
 * instant. Each shard's rows come from one replica, which may lag. */
#pragma once

#include "tests/sim/cluster/audit/claim.h"
#include "tests/sim/cluster/audit/copies.h"

struct counted {
    struct object_name name;
    enum {
        COUNTED_UNKNOWN, /* it has no row */
        COUNTED_LIVE,
        COUNTED_GARBAGE,
    } state;
    unsigned k; /* these three are 0 without a row */
    unsigned m;
    unsigned n_stripes;
    int64_t unwritten_ns;      /* when no node had a block of it yet */
    int64_t committed_ns;      /* of the first one that had its row, or NEVER */
    const struct copy *copies; /* borrowed */
    size_t n_copies;
};

struct sim_census {
    struct counted *objects; /* owned: sorted by name */
    size_t n_objects;
    struct copies copies;
    int64_t applied[SHARDS_MAX]; /* by the replica that was read, or -1 */
    bool is_complete;            /* a replica of each shard was readable */
};

/* Of one stripe: the set of indexes that each node has. */
struct spread {
    uint64_t held[NODES_MAX];
};

struct sim_census *sim_census_take(void);
void sim_census_free(struct sim_census *census);

/* Returns NULL if it has neither a row nor a copy. */
const struct counted *sim_census_find(const struct sim_census *census,
                                      struct object_name name);

unsigned counted_shard(const struct counted *object);

/* For messages: the object, and where the stripe is. The caller frees it. */
char *counted_describe(const struct counted *object, unsigned stripe);

/* The copies of a stripe that have one of the `states`. */
struct spread spread_of(const struct counted *object,
                        unsigned stripe,
                        unsigned states);

/* The set of indexes that a set of nodes has. */
uint64_t spread_on(const struct spread *spread, unsigned nodes);

/* Whether `k` indexes remain on `nodes`, whichever `n` domains fail. `domains`
 * is as in struct claim. */
bool spread_survives(const struct spread *spread,
                     unsigned k,
                     unsigned nodes,
                     const unsigned domains[NODES_MAX],
                     unsigned n);

/* Call before the first fault. */
void sim_census_watch_puts(void);
