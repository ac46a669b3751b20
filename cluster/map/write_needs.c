#include "cluster/map/write_needs.h"

#include "cluster/map/cluster_classes.h"
#include "cluster/map/pair.h"
#include "common/object/policy.h"

uint32_t write_needs_blocks(const struct cluster_map *map,
                            uint32_t policy,
                            uint32_t n_up)
{
    struct objio_policy how = policy_to_objio(policy, &map->policy);

    if (pair_is_detached(map)) {
        return how.k;
    }
    if (n_up < how.min_write && cluster_classes_may_narrow(map)) {
        (void)policy_narrow(&how, n_up);
    }
    return how.min_write;
}

uint32_t write_needs_nodes(const struct cluster_map *map, uint32_t policy)
{
    uint32_t n = 1;

    while (write_needs_blocks(map, policy, n) > n) {
        n++;
    }
    return n;
}
