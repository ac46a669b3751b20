#include "cluster/map/legacy_map.h"

#include <errno.h>
#include <string.h>

static bool begins_range(const uint8_t *shards, uint32_t slot)
{
    return slot == 0 || shards[slot] != shards[slot - 1];
}

bool legacy_map_has_ranges(const uint8_t shards[METADATA_SLOTS],
                           size_t n_shards)
{
    bool has_range[UINT8_MAX + 1] = { false };
    size_t n_ranges = 0;

    for (uint32_t slot = 0; slot < METADATA_SLOTS; slot++) {
        if (!begins_range(shards, slot)) {
            continue;
        }
        if (has_range[shards[slot]]) {
            return false;
        }
        has_range[shards[slot]] = true;
        n_ranges++;
    }
    return n_ranges == n_shards;
}

static int check_count(size_t n_shards, struct errmsg *msg)
{
    if (n_shards > LEGACY_MAP_SHARDS_MAX) {
        errmsg_set(msg,
                   "release 0.1 supports at most %u shards, not %zu; "
                   "upgrade the client",
                   LEGACY_MAP_SHARDS_MAX, n_shards);
        return -EPROTONOSUPPORT;
    }
    return 0;
}

int legacy_map_check_slots(const uint8_t shards[METADATA_SLOTS],
                           size_t n_shards,
                           struct errmsg *msg)
{
    int rc = check_count(n_shards, msg);

    if (rc != 0) {
        return rc;
    }
    if (!legacy_map_has_ranges(shards, n_shards)) {
        errmsg_set(msg, "release 0.1 needs one range of slots in each "
                        "shard; run 'gabion shards rebalance', or upgrade the "
                        "client");
        return -EPROTONOSUPPORT;
    }
    return 0;
}

int legacy_map_check(const Gabion__ClusterMap *map, struct errmsg *msg)
{
    const Gabion__SlotTable *table = map->slots;

    if (table == NULL) {
        return check_count(map->n_shard, msg);
    }
    if (table->move != NULL ||
        memcmp(table->shard.data, table->target.data, METADATA_SLOTS) != 0) {
        errmsg_set(msg, "metadata slots are moving, which release 0.1 "
                        "cannot follow; try again after 'gabion shards wait', "
                        "or upgrade the client");
        return -EPROTONOSUPPORT;
    }
    return legacy_map_check_slots(table->shard.data, map->n_shard, msg);
}

/* Whether the refusal is for a move that may have begun without a command, and
 * ends with that move. */
static bool is_passing(const Gabion__ClusterMap *map)
{
    return map->slots != NULL && map->slots->automatic &&
           legacy_map_check_slots(map->slots->target.data, map->n_shard,
                                  NULL) == 0;
}

int legacy_map_convert(Gabion__ClusterMap *map, struct errmsg *msg)
{
    int rc = legacy_map_check(map, msg);

    if (rc != 0 && is_passing(map)) {
        errmsg_set(msg, "metadata slots are moving, which release 0.1 "
                        "cannot follow; mount with '-o hard' to wait for them, "
                        "try again after 'gabion shards wait', "
                        "or upgrade the client");
        return -ETIMEDOUT;
    }
    if (rc != 0 || map->slots == NULL) {
        return rc;
    }
    for (uint32_t slot = 0; slot < METADATA_SLOTS; slot++) {
        Gabion__Shard *shard = map->shard[map->slots->shard.data[slot]];

        if (begins_range(map->slots->shard.data, slot)) {
            shard->first_slot = slot;
        }
        shard->last_slot = slot;
    }
    gabion__slot_table__free_unpacked(map->slots, NULL);
    map->slots = NULL;
    return 0;
}

int legacy_map_check_level(const struct cluster_map *map,
                           uint32_t feature_level,
                           struct errmsg *msg)
{
    if (feature_level >= map->client_level) {
        return 0;
    }
    errmsg_set(
        msg,
        "this cluster uses classes of disks, tiers or more than %u nodes, "
        "which releases up to 0.4 do not support; upgrade the client",
        PLACEMENT_LEGACY_NODES_MAX);
    return -EPROTONOSUPPORT;
}
