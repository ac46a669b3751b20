/* Snapshots of WORK_DIRECTORY. Each must have a state from the time of its
 * command, and must never change (snapshots.md). */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* Take, read or delete one. Only one actor does this. */
void snapshots_step(struct actor *actor);

void snapshots_read_all(struct actor *actor);
void snapshots_delete_all(struct actor *actor);
