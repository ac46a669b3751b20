/* Reading all that is below the top directories, while it does not change. */
#pragma once

#include "tests/sim/cluster/workload/actor.h"

/* `root` is WORK_DIRECTORY or a snapshot of it. Besides each result, this
 * checks the link counts, and that no inode has vanished. It stops once the
 * actor has a failed call. */
void walk_tree(struct actor *actor, const char *root);

/* Remove all that is below `path`, without the model. Returns 0 or an error. */
int walk_remove(struct program *program, const char *path);
