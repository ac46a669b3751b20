/* The weight of a node as administrators write it. */
#pragma once

#include <stdint.h>

#include "common/err.h"

/* At most one member is set. With neither, the size of the disk decides. */
struct weight {
    uint32_t number; /* 1..CLUSTER_WEIGHT_MAX */
    uint64_t bytes;  /* as for a disk of this size: 1..CLUSTER_WEIGHT_MAX GiB */
};

/* Parse a number, a size such as "4T", or "auto".
 * Errors: -EINVAL, described in `msg` */
MUST_CHECK int weight_parse(const char *text,
                            struct weight *ret_weight,
                            struct errmsg *msg);
