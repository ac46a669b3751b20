/* Carries who a cluster admits to one that is rebuilt with the same authority,
 * and would otherwise admit every identity that was ever issued
 * (docs/design/carried-properties.md). */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/memory/arena.h"
#include "common/rpc/rpc_client.h"
#include "proto/carried.pb-c.h"

/* The result is in the arena. */
Gabion__CarriedAccess *carry_access_read(const struct cluster_map *map,
                                         uint64_t authority,
                                         struct arena *arena);

/* The receiving cluster. All pointers are borrowed. */
struct carry_access_target {
    struct rpc_client *rpc;
    const struct cluster_map *map; /* from before the changes */
    struct errmsg *msg;
};

/* Repeat the sender's revocations and removals, and list its other unconfined
 * clients, so that they can be removed too. Without `carried->access`, only
 * remove clients. It can be repeated, and never undoes a revocation. Notes go
 * to standard error. Errors, described in `msg`: those of to_planner() */
MUST_CHECK int carry_access_apply(const struct carry_access_target *target,
                                  const Gabion__Carried *carried);
