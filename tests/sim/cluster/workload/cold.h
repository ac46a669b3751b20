/* Reading everything from the nodes, while programs and faults go on. Most
 * reads of the other mounts come from their caches. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* Mount again, which empties all caches, and read each of the programs' files.
 * No other actor may use the mount. */
void cold_read_all(struct actor *actor);
