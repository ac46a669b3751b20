/* Kills and power cuts of the server's machine, at a chosen write or sync of
 * the server, of a node or of a step of a takeover. */
#pragma once

#include "tests/sim/cluster/run/seed.h"

/* Let up to two crashes interrupt what the caller does in the next seconds. */
void crashes_arm(struct rng *rng);

/* Wait until they have happened, and the machine is on. */
void crashes_await(void);
