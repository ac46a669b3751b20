/* Searches all shards for a wide policy, or for realms, that are still in use.
 * It works in portions, so that a large cluster does not hold up the planner.
 */
#pragma once

#include "cluster/map/cluster_map.h"
#include "cluster/map/realm_set.h"
#include "common/rpc/rpc_client.h"

struct census_cursor {
    uint32_t table;
    uint64_t from;
    bool has_ended;
};

/* To begin a census, zero it and set one of the first two members. */
struct census {
    uint32_t width_max;      /* search for a policy with more blocks */
    struct realm_set unused; /* the search removes the realms that it finds */
    uint32_t disk_class;     /* as in CensusRequest */
    uint32_t policy;         /* a wider one that it has found, or 0 */
    uint64_t ino;            /* as in CensusReply */

    /* The search starts again if slots have moved, or if it was abandoned. */
    uint64_t slots_version;
    int64_t expires_ms;
    struct census_cursor cursors[SHARDS_MAX];
};

/* Search for a fraction of a second. `map` must be the current one. Returns 0
 * once the result is complete; another call then searches again.
 *
 * Errors, described in `msg`: -EINPROGRESS more remains; -EAGAIN slots are
 * moving, or a shard is unavailable. The caller may continue after both. */
MUST_CHECK int census_continue(struct census *census,
                               struct rpc_client *rpc,
                               const struct cluster_map *map,
                               struct errmsg *msg);
