/* What a node knows of its cluster at any time. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "proto/cluster_map.h"

struct cluster_view {
    /* The newest map; a reference for the caller. */
    struct cluster_map *(*map)(void *context);

    /* Whether another node is connected. */
    bool (*is_up)(void *context, uint32_t node);
    void *context; /* borrowed, for both */
};
