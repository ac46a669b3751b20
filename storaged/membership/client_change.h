/* Adds and removes the clients that may mount, and sets their limits. Pure:
 * modifies a map or returns the reason why it cannot. */
#pragma once

#include "common/err.h"
#include "proto/cluster_map.h"
#include "proto/metadata.pb-c.h"

/* Turn `map` into its next version. `*ret_number` is the client's number if it
 * is confined, otherwise 0. After an error the caller must discard the map.
 * Errors, described in `msg`: -EINVAL invalid client name or confinement;
 * -EEXIST the name exists with another id; -ENOENT no such client; -ENOSPC too
 * many clients, including removed ones; -ERANGE a limit is out of range;
 * -EALREADY nothing would change; -ENOMEM */
MUST_CHECK int client_change_apply(Gabion__ClusterMap *map,
                                   const Gabion__ChangeClientRequest *request,
                                   uint32_t *ret_number,
                                   struct errmsg *msg);
