#include "cluster/health/bottleneck.h"

#include <inttypes.h>

#include "common/text/size_text.h"

bool bottleneck_describe(const struct cluster_space *space,
                         const struct cluster_map *map,
                         struct errmsg *ret_warning)
{
    struct cluster_bottleneck found = cluster_space_find_bottleneck(space, map);
    const struct cluster_node *node = cluster_map_node(map, found.node);
    struct errmsg remedy = { "give it a larger disk, or add disks or hosts" };

    /* Version 1 is cluster.conf; blocks are placed when the cluster forms. */
    if (map->version == 1 || node == nullptr ||
        node->weight_source == GABION__WEIGHT_SOURCE__WEIGHT_PENDING ||
        found.usable >= found.ideal / 3 * 2) {
        return false;
    }
    if (space->n > map->n_assigned &&
        node->weight > cluster_space_weigh(space, map, found.total) * 4 / 3) {
        errmsg_set(&remedy, "run 'gabion node weight %" PRIu32 " auto'",
                   node->id);
    }
    errmsg_set(ret_warning,
               "node %" PRIu32 " (%s) limits the capacity: it is full at %s of "
               "files, although the disks could hold %s: %s",
               node->id, size_text(found.total).text,
               size_text(found.usable).text, size_text(found.ideal).text,
               remedy.text);
    return true;
}
