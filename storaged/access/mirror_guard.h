/* Keeps other writers out of the target of a mirror, and a mirror out of
 * everything else. Pure. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* Check a valid request. Errors: -EROFS */
MUST_CHECK int mirror_guard_check(const struct cluster_map *map,
                                  const Gabion__SubmitRequest *request);

/* Make the request's leases on mirrored inodes fail with EBUSY, so that mounts
 * defer no change that would be refused. */
void mirror_guard_deny_leases(const struct cluster_map *map,
                              const Gabion__SubmitRequest *request);
