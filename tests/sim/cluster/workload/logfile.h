/* A file to which all programs append lines of any length. Each line must be
 * there once, whole and in order (consistency.md, "Appends"). */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

void logfile_create(struct actor *actor);
void logfile_append(struct actor *actor);
void logfile_read(struct actor *actor);
