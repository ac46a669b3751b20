/* A *trial* takes the cluster at its word: it fails the worst set of nodes that
 * may fail, and reads everything. It runs in a branch (os/branch.h), so the
 * caller notices nothing unless the run fails. */
#pragma once

#include "tests/sim/cluster/run/seed.h"

/* Hold trials at random times until `end_ns`. */
void trials_start(int64_t end_ns);

/* Hold one now. */
void trial_hold(struct rng *rng);

/* How long a node waits before it stores a block that is moved or rebuilt. */
int64_t trial_move_delay_ns(void);
