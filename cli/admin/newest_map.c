#include "cli/admin/newest_map.h"

#include <errno.h>

#include "cluster/calls/cluster_client.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/thread/backoff.h"

#define TIMEOUT_MS 4000
#define RISE_MS    3000
#define PAUSE_MS   100

int newest_map(struct rpc_client *rpc, struct cluster_map **map)
{
    const struct cluster_map *known = *map;
    struct cluster_query query = { .nodes = known->nodes,
                                   .n_seeds = known->n_nodes,
                                   .cluster = known->id,
                                   .deadline_ms =
                                       clock_mono_ms() + TIMEOUT_MS };
    struct cluster_map *found = NULL;
    int rc = cluster_client_get_map(rpc, &query, &found, NULL);

    if (rc == 0 && found->version > known->version) {
        cluster_map_unref(*map);
        *map = found;
        found = NULL;
    }
    cluster_map_unref(found);
    return rc == -ENOMEM ? rc : 0;
}

int newest_map_await_level(struct rpc_client *rpc, struct cluster_map **map)
{
    struct backoff backoff = backoff_until(clock_mono_ms() + RISE_MS, PAUSE_MS);
    bool is_new = (*map)->feature_level < FEATURE_LEVEL_HISTORY;
    int rc = 0;

    while (rc == 0 && is_new && (*map)->feature_level < FEATURE_LEVEL_MAX &&
           backoff_wait(&backoff) == 0) {
        rc = newest_map(rpc, map);
    }
    return rc;
}
