#include "cluster/usage/slot_count.h"

#include <errno.h>

int slot_count_add(struct stub_route route,
                   const struct cluster_map *map,
                   uint32_t shard,
                   uint64_t inodes[METADATA_SLOTS])
{
    uint64_t from = 1;
    int rc;

    do {
        Gabion__ShardStatsReply *stats;

        rc = CALL_SHARD_STATS(route, &stats, .by_slot = true,
                              .count_from = from);
        if (rc != 0) {
            return rc;
        }
        for (size_t i = 0; i < stats->n_slot_inodes && i < METADATA_SLOTS;
             i++) {
            inodes[i] +=
                map->slot_shard[i] == shard ? stats->slot_inodes[i] : 0;
        }
        rc = stats->count_next == 0 || stats->count_next > from ? 0 : -EPROTO;
        from = stats->count_next;
        gabion__shard_stats_reply__free_unpacked(stats, nullptr);
    } while (rc == 0 && from != 0);
    return rc;
}
