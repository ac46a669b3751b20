/* What a program does next: one call, or an everyday sequence of calls. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* Choose the kinds of steps of this run, and how common each is. */
void steps_choose(void);

void steps_take(struct actor *actor);

/* Close all that the actor has kept open. */
void steps_close(struct actor *actor);
