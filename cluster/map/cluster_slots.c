#include "cluster/map/cluster_slots.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/wire.h"

static void decode_ranges(const Gabion__ClusterMap *message,
                          struct cluster_map *map)
{
    for (size_t i = 0; i < message->n_shard; i++) {
        const Gabion__Shard *shard = message->shard[i];

        for (uint32_t slot = shard->first_slot; slot <= shard->last_slot;
             slot++) {
            map->slot_shard[slot] = (uint16_t)i;
            map->slot_target[slot] = (uint16_t)i;
        }
    }
}

static void decode_move(const Gabion__SlotMove *from, struct cluster_move *move)
{
    move->number = from->number;
    move->from = from->from;
    move->to = from->to;
    for (size_t i = 0; i < from->n_slot; i++) {
        slot_set_add(&move->slots, from->slot[i]);
    }
}

void cluster_slots_decode(const Gabion__ClusterMap *message,
                          struct cluster_map *map)
{
    const Gabion__SlotTable *table = message->slots;

    if (table == nullptr) {
        decode_ranges(message, map);
        return;
    }
    map->has_slot_table = true;
    map->has_manual_slots = !table->automatic;
    map->slots_version = table->version;
    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        map->slot_shard[slot] = table->shard.data[slot];
        map->slot_target[slot] = table->target.data[slot];
    }
    if (table->move != nullptr) {
        decode_move(table->move, &map->moves[map->n_moves++]);
    }
}

static int encode_column(const uint16_t shards[METADATA_SLOTS],
                         ProtobufCBinaryData *column)
{
    column->data = malloc(METADATA_SLOTS);
    if (column->data == nullptr) {
        return -ENOMEM;
    }
    column->len = METADATA_SLOTS;
    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        column->data[slot] = (uint8_t)shards[slot];
    }
    return 0;
}

int cluster_slots_encode_move(Gabion__SlotTable *table,
                              const struct cluster_move *move)
{
    Gabion__SlotMove *added = wire_new(&gabion__slot_move__descriptor);

    if (added == nullptr) {
        return -ENOMEM;
    }
    table->move = added;
    added->number = move->number;
    added->from = move->from;
    added->to = move->to;
    added->slot = calloc(METADATA_SLOTS, sizeof *added->slot);
    if (added->slot == nullptr) {
        return -ENOMEM;
    }
    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        if (slot_set_has(&move->slots, slot)) {
            added->slot[added->n_slot++] = slot;
        }
    }
    return 0;
}

int cluster_slots_encode(const struct cluster_map *map,
                         Gabion__ClusterMap *message)
{
    Gabion__SlotTable *table = wire_new(&gabion__slot_table__descriptor);
    int rc;

    if (table == nullptr) {
        return -ENOMEM;
    }
    message->slots = table;
    table->version = map->slots_version;
    table->automatic = !map->has_manual_slots;
    rc = encode_column(map->slot_shard, &table->shard);
    if (rc == 0) {
        rc = encode_column(map->slot_target, &table->target);
    }
    if (rc == 0 && map->n_moves > 0) {
        rc = cluster_slots_encode_move(table, &map->moves[0]);
    }
    return rc;
}

size_t cluster_slots_count_pending(const struct cluster_map *map)
{
    size_t n = 0;

    for (unsigned slot = 0; slot < METADATA_SLOTS; slot++) {
        n += map->slot_shard[slot] != map->slot_target[slot] ||
             (map->n_moves > 0 && slot_set_has(&map->moves[0].slots, slot));
    }
    return n;
}
