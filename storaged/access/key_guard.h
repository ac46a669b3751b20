/* Refuses data that is encrypted with the key of an earlier volume with the
 * same number, which that volume's clients know and the present ones do not. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "proto/metadata.pb-c.h"

/* The request must be valid. Errors, described in `msg`: -EINVAL, which mounts
 * of all releases take as final */
MUST_CHECK int key_guard_check(const struct cluster_map *map,
                               const Gabion__SubmitRequest *request,
                               struct errmsg *msg);
