/* Carries the names of S3 users. Owners and grants keep their ids, which the
 * target's map then resolves (cluster/map/cluster_aliases.h). */
#pragma once

#include "cli/tree_command.h"
#include "common/memory/arena.h"
#include "proto/carried.pb-c.h"

/* Set `carried->user`, with memory of the arena. */
void carry_users_read(const struct cluster_map *map,
                      struct arena *arena,
                      Gabion__Carried *carried);

/* Store them in the cluster of `call`, and in the same step those of a `later`
 * stream, which may be NULL. This creates no user.
 * Errors, described in `msg`: those of to_planner() */
MUST_CHECK int carry_users_apply(const struct tree_call *call,
                                 const Gabion__Carried *carried,
                                 const Gabion__Carried *later,
                                 struct errmsg *msg);
