/* Keeps the shards from deleting garbage while a backup runs, so that the packs
 * to which its databases refer stay readable (backup_packs.h). It is for
 * clusters below FEATURE_LEVEL_HOLDS.
 *
 * A thread renews the hold at every replica, so it survives a change of leader
 * and ends soon after the process. It is best effort: a replica that has just
 * restarted does not know of it, and the caller must expect missing blocks. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct legacy_hold;

/* Returns once the replicas that are up have received the hold. `rpc` and `map`
 * are borrowed. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int legacy_hold_new(struct rpc_client *rpc,
                               const struct cluster_map *map,
                               struct legacy_hold **ret_hold);

/* End the hold. NULL is allowed. */
void legacy_hold_free(struct legacy_hold *hold);
