/* An administrator's changes to the settings, to the maintenance of nodes and
 * to the evicted sessions. Pure: modifies a map or returns the reason why it
 * cannot. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"

/* Turn `map` into its next version. The request is not trusted. `now_ms` is the
 * time since the epoch. After an error the caller must discard the map.
 *
 * A new default policy also raises the number of metadata replicas to what it
 * implies, unless cluster.conf has chosen another number.
 *
 * Errors, described in `msg`: -ENOENT
 * no such node; -ENOSPC too few nodes for the policy; -EINVAL; -EALREADY
 * nothing would change; -ENOMEM, -EIO; those of identity_change_apply() */
MUST_CHECK int admin_change_apply(Gabion__ClusterMap *map,
                                  const Gabion__AdministerRequest *request,
                                  uint64_t now_ms,
                                  struct errmsg *msg);

/* End the maintenance of the nodes that are dead or past their time limit, and
 * increment the map's version. Errors: -EALREADY there are none */
MUST_CHECK int admin_change_end_maintenance(Gabion__ClusterMap *map,
                                            uint64_t now_ms);
