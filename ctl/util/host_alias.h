/* Refuses a second spelling of a host. The placement resolves no names, so it
 * would put too many blocks of a stripe on that host. */
#pragma once

#include "cluster/map/cluster_map.h"

/* Check the addresses and zones of the nodes from index `first_new` on against
 * the nodes before them. Two hosts are one if they resolve to a common address,
 * or both to this machine. They are allowed if both nodes have zones. May block
 * to resolve names, and ignores unknown ones.
 *
 * Errors, described in `msg`: -EINVAL; -ENOMEM */
MUST_CHECK int host_alias_check(const struct cluster_node *nodes,
                                size_t first_new,
                                size_t n,
                                struct errmsg *msg);
