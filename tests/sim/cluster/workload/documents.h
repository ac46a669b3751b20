/* Files that are only replaced as a whole: by a gateway's put, or by writing a
 * new file and renaming it. A reader gets one complete version (durability.md,
 * "What is durable when"). The steps work on mounts and on gateways. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

void documents_create(struct actor *actor);
void documents_put(struct actor *actor);
void documents_get(struct actor *actor);
void documents_delete(struct actor *actor);
void documents_get_all(struct actor *actor);
