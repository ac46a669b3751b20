/* Work under fcntl(2) and flock(2) locks (durability.md, "Locks"). */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* Lock a data file or its lock file, read or update the data, and unlock. */
void locks_step(struct actor *actor);

/* As locks_step(), on a file that may be new, renamed or removed. */
void locks_step_on_name(struct actor *actor);

/* Take and release every lock, once no program holds one. A refusal counts as a
 * failed call of the actor. */
void locks_take_all(struct actor *actor);
