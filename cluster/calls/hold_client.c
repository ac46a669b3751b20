#include "cluster/calls/hold_client.h"

#include <errno.h>
#include <inttypes.h>

#include "cluster/calls/routes.h"
#include "common/clock.h"

/* Longer than an election. Once a shard has failed, the others have had that
 * time too. */
constexpr int TIMEOUT_MS = 10000;
constexpr int SHORT_TIMEOUT_MS = 2000;

static const char *describe(int rc)
{
    return rc == -EHOSTUNREACH ? "no leader is reachable"
           : rc == -ESTALE     ? "the backup has stalled, or its data was "
                                 "released: run it again"
                               : err_text(rc);
}

int hold_client_change(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       Gabion__ChangeHold *change,
                       struct errmsg *msg)
{
    struct leader_call call = { .rpc = rpc, .map = map };
    int first_rc = 0;

    for (uint32_t shard = 0; shard < map->n_shards; shard++) {
        int rc;

        call.shard = shard;
        call.deadline_ms =
            clock_mono_ms() + (first_rc == 0 ? TIMEOUT_MS : SHORT_TIMEOUT_MS);
        rc = CALL_HOLD(to_leader(&call), nullptr, .change = change);
        if (rc != 0 && first_rc == 0) {
            errmsg_set(msg, "shard %" PRIu32 ": %s", shard, describe(rc));
            first_rc = rc;
        }
    }
    return first_rc;
}
