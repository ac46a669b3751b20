#include "cli/admin/newest_map.h"

#include <errno.h>
#include <stdio.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "cluster/map/cluster_slots.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/thread/backoff.h"

constexpr int TIMEOUT_MS = 4000;
constexpr int RISE_MS = 3000;
constexpr int PAUSE_MS = 100;

constexpr int MOVES_MS = 600000;
constexpr int MOVES_PAUSE_MS = 500;

int newest_map(struct rpc_client *rpc, struct cluster_map **map)
{
    const struct cluster_map *known = *map;
    struct cluster_query query = { .nodes = known->nodes,
                                   .n_seeds = known->n_nodes,
                                   .cluster = known->id,
                                   .deadline_ms =
                                       clock_mono_ms() + TIMEOUT_MS };
    struct cluster_map *found = nullptr;
    int rc = cluster_client_get_map(rpc, &query, &found, nullptr);

    if (rc == 0 && found->version > known->version) {
        cluster_map_unref(*map);
        *map = found;
        found = nullptr;
    }
    cluster_map_unref(found);
    return rc == -ENOMEM ? rc : 0;
}

int newest_map_await_level(struct rpc_client *rpc, struct cluster_map **map)
{
    struct backoff backoff = backoff_until(clock_mono_ms() + RISE_MS, PAUSE_MS);
    bool is_new = (*map)->feature_level < FEATURE_LEVEL_FLOOR;
    int rc = 0;

    while (rc == 0 && is_new && (*map)->feature_level < FEATURE_LEVEL_MAX &&
           backoff_wait(&backoff) == 0) {
        rc = newest_map(rpc, map);
    }
    return rc;
}

static bool has_leader(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       uint32_t shard)
{
    return CALL_LIST_SNAPSHOTS(TO_SHARD(rpc, map, shard, nullptr), nullptr,
                               .after = INT64_MAX) != -EHOSTUNREACH;
}

static bool can_advance(struct rpc_client *rpc, const struct cluster_map *map)
{
    return has_leader(rpc, map, 0) &&
           (map->n_moves == 0 || (has_leader(rpc, map, map->moves[0].from) &&
                                  has_leader(rpc, map, map->moves[0].to)));
}

bool newest_map_await_moves(struct rpc_client *rpc,
                            struct cluster_map **map,
                            int64_t *deadline_ms)
{
    struct backoff backoff;

    if (newest_map(rpc, map) != 0 || (*map)->has_manual_slots) {
        return false;
    }
    if (*deadline_ms == 0) {
        *deadline_ms = clock_mono_ms() + MOVES_MS;
        (void)fputs("gabion: waiting for slots to move to another shard\n",
                    stderr);
    }
    backoff = backoff_until(*deadline_ms, MOVES_PAUSE_MS);
    while (can_advance(rpc, *map) && backoff_wait(&backoff) == 0 &&
           newest_map(rpc, map) == 0) {
        if ((*map)->n_moves == 0 && cluster_slots_count_pending(*map) == 0) {
            return true;
        }
    }
    return false;
}
