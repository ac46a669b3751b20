#include "storaged/membership/slot_change.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cluster/map/cluster_slots.h"
#include "storaged/membership/map_spread.h"

static int check_request(const Gabion__ClusterMap *map,
                         const Gabion__SetShards *request,
                         struct errmsg *msg)
{
    if (request->n_shards < map->n_shard || request->n_shards > SHARDS_MAX) {
        errmsg_set(msg,
                   "cannot have %" PRIu32 " shards: the cluster has %zu, none "
                   "can be removed, and the limit is %u",
                   request->n_shards, map->n_shard, SHARDS_MAX);
        return -EINVAL;
    }
    if (request->slot_shard.len != METADATA_SLOTS) {
        errmsg_set(msg, "the request does not name a shard for each slot");
        return -EINVAL;
    }
    return 0; /* validate_cluster_map() checks the shards of the slots */
}

/* Give the map a table of its initial slots. Errors: -ENOMEM */
static int add_table(Gabion__ClusterMap *map, struct errmsg *msg)
{
    struct cluster_map *decoded;
    int rc = cluster_map_decode(map, &decoded, msg);

    if (rc == 0) {
        rc = cluster_slots_encode(decoded, map);
        cluster_map_unref(decoded);
    }
    return rc;
}

int slot_change_set_target(Gabion__ClusterMap *map,
                           const Gabion__SetShards *request,
                           struct errmsg *msg)
{
    const uint8_t *target = request->slot_shard.data;
    int rc = check_request(map, request, msg);

    if (rc == 0 && map->slots == nullptr) {
        rc = add_table(map, msg);
    }
    if (rc != 0) {
        return rc;
    }
    if (request->n_shards == map->n_shard &&
        map->slots->automatic == request->automatic &&
        memcmp(map->slots->target.data, target, METADATA_SLOTS) == 0) {
        return -EALREADY;
    }
    map->slots->automatic = request->automatic;
    memcpy(map->slots->target.data, target, METADATA_SLOTS);
    while (rc == 0 && map->n_shard < request->n_shards) {
        rc = map_spread_add_shard(map);
    }
    if (rc == -ENOSPC) {
        errmsg_set(msg, "no node can take the replicas of new shards: all are "
                        "dead or draining");
    }
    map->version++;
    return rc;
}

int slot_change_begin_move(Gabion__ClusterMap *map)
{
    Gabion__SlotTable *table = map->slots;
    struct cluster_move move = { .number = 0 };

    if (table == nullptr || table->move != nullptr) {
        return -EALREADY;
    }
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        uint32_t from = table->shard.data[slot];
        uint32_t to = table->target.data[slot];

        if (from != to && move.number == 0) {
            move = (struct cluster_move){ .number = table->version + 1,
                                          .from = from,
                                          .to = to };
        }
        if (from != to && from == move.from && to == move.to) {
            slot_set_add(&move.slots, slot);
        }
    }
    if (move.number == 0) {
        return -EALREADY;
    }
    map->version++;
    return cluster_slots_encode_move(table, &move);
}

int slot_change_finish_move(Gabion__ClusterMap *map, uint64_t number)
{
    Gabion__SlotTable *table = map->slots;
    Gabion__SlotMove *move = table != nullptr ? table->move : nullptr;

    if (move == nullptr || move->number != number) {
        return -EALREADY;
    }
    for (size_t i = 0; i < move->n_slot; i++) {
        table->shard.data[move->slot[i]] = (uint8_t)move->to;
    }
    table->version = number;
    table->move = nullptr;
    gabion__slot_move__free_unpacked(move, nullptr);
    map->version++;
    return 0;
}
