/* Adds and removes the clients, and sets their limits and access keys. Pure:
 * modifies a map or returns the reason why it cannot. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "cluster/map/realm_set.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"

/* Turn `map` into its next version. `*ret_number` is the client's number if it
 * is confined, otherwise 0. After an error the caller must discard the map.
 * `resting` is as in client_numbers_choose().
 *
 * Errors, described in `msg`: -EINVAL invalid client name, confinement or
 * access key; -EEXIST the name exists with another id; -ENOENT no such client;
 * -ENOSPC too many clients, including removed ones; -ERANGE a limit is out of
 * range; -EBUSY the client has
 * another access key; -EALREADY nothing would change; -ENOMEM */
MUST_CHECK int client_change_apply(Gabion__ClusterMap *map,
                                   const Gabion__ChangeClientRequest *request,
                                   const struct realm_set *resting,
                                   uint32_t *ret_number,
                                   struct errmsg *msg);
