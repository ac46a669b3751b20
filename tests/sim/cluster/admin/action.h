/* Lanes of faults and of commands. Each step is one *action* from a table. */
#pragma once

#include "tests/sim/cluster/run/seed.h"

/* An element of an array. */
#define PICK(rng, array) \
    (array)[rng_below(rng, sizeof(array) / sizeof *(array))]

struct action {
    const char *name; /* of its flag and of its count; NULL ends a table */
    unsigned percent; /* of the seeds that use it */
    unsigned weight;  /* from 1 to 100: how often those do */
    bool (*run)(struct rng *rng); /* returns whether it has taken place */
};

struct action_lane {
    const char *name;
    const struct action *actions;
    int64_t gap_ns;           /* between steps, on average */
    bool overlaps;            /* a step does not wait for the one before it */
    bool (*is_resting)(void); /* steps are skipped meanwhile; may be NULL */
};

/* Set the time after which no step begins, and at which all faults end. */
void actions_init(int64_t end_ns);

/* `lane` is copied. */
void actions_start(const struct action_lane *lane);

/* The time until that end, or 0 after it. */
int64_t actions_left_ns(void);

/* Sleep, but not beyond that end. */
void action_sleep(int64_t ns);

/* Wait for that end, and for the actions in progress. */
void actions_await(void);
