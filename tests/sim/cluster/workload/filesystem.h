/* Checked calls on a mount as a whole. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* statfs(2) and syncfs(2). */
void filesystem_stat(struct actor *actor);
void filesystem_sync(struct actor *actor);
