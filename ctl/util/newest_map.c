#include "ctl/util/newest_map.h"

#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "proto/cluster_client.h"

#define TIMEOUT_MS 4000

int newest_map(struct rpc_client *rpc, struct cluster_map **map)
{
    const struct cluster_map *known = *map;
    const char **seeds = calloc(known->n_nodes, sizeof(char *));
    struct cluster_query query = { .seeds = seeds,
                                   .n_seeds = known->n_nodes,
                                   .cluster = known->id,
                                   .deadline_ms =
                                       clock_mono_ms() + TIMEOUT_MS };
    struct cluster_map *found = NULL;

    if (seeds == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < known->n_nodes; i++) {
        seeds[i] = known->nodes[i].address;
    }
    if (cluster_client_get_map(rpc, &query, &found, NULL) == 0 &&
        found->version > known->version) {
        cluster_map_unref(*map);
        *map = found;
        found = NULL;
    }
    cluster_map_unref(found);
    free(seeds);
    return 0;
}
