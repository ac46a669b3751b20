/* Callbacks that return a node's current view of its cluster. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"

struct cluster_view {
    /* Return a new reference to the newest map. */
    struct cluster_map *(*map)(void *context);

    /* Whether another node is connected. */
    bool (*is_up)(void *context, uint32_t node);
    void *context; /* borrowed, for the callbacks */
};
