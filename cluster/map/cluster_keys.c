#include "cluster/map/cluster_keys.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "cluster/map/cluster_reuse.h"
#include "proto/wire.h"

static size_t count(const Gabion__ClusterMap *message)
{
    return message->n_key + message->n_extended_key;
}

static const Gabion__DataKey *key_at(const Gabion__ClusterMap *message,
                                     size_t index)
{
    return index < message->n_key
               ? message->key[index]
               : message->extended_key[index - message->n_key];
}

const Gabion__DataKey *cluster_keys_find(const Gabion__ClusterMap *message,
                                         uint32_t number)
{
    for (size_t i = 0; i < count(message); i++) {
        if (key_at(message, i)->number == number) {
            return key_at(message, i);
        }
    }
    return nullptr;
}

const Gabion__DataKey *cluster_keys_newest(const Gabion__ClusterMap *message)
{
    return count(message) > 0 ? key_at(message, count(message) - 1) : nullptr;
}

int cluster_keys_append(Gabion__ClusterMap *message,
                        const struct cluster_key *key)
{
    Gabion__DataKey added = GABION__DATA_KEY__INIT;

    added.number = key->number;
    added.check = key->check;
    return key_version_is_extended(key->number)
               ? WIRE_APPEND(message, extended_key, &added)
               : WIRE_APPEND(message, key, &added);
}

void cluster_keys_select(const struct cluster_map *map, struct key_ring *ring)
{
    for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
        key_ring_set_generation(ring, realm,
                                cluster_reuse_generation(map, realm));
    }
    key_ring_set_newest(ring, cluster_map_newest_key(map));
}

int cluster_keys_validate(const Gabion__ClusterMap *message, struct errmsg *msg)
{
    bool is_seen[KEY_NUMBER_MAX + 1] = { false };

    for (size_t i = 0; i < count(message); i++) {
        uint32_t number = key_at(message, i)->number;

        if (number < 1 || number > KEY_NUMBER_MAX || is_seen[number] ||
            key_version_is_extended(number) != (i >= message->n_key) ||
            key_at(message, i)->check == 0) {
            errmsg_set(msg, "invalid or duplicate encryption key %" PRIu32,
                       number);
            return -EINVAL;
        }
        is_seen[number] = true;
    }
    return 0;
}

int cluster_keys_decode(const Gabion__ClusterMap *message,
                        struct cluster_map *map)
{
    map->keys = calloc(count(message) + 1, sizeof *map->keys);
    if (map->keys == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < count(message); i++) {
        const Gabion__DataKey *key = key_at(message, i);

        map->keys[map->n_keys++] =
            (struct cluster_key){ key->number, key->check };
    }
    return 0;
}

int cluster_keys_encode(const struct cluster_map *map,
                        Gabion__ClusterMap *message)
{
    int rc = 0;

    for (size_t i = 0; i < map->n_keys && rc == 0; i++) {
        rc = cluster_keys_append(message, &map->keys[i]);
    }
    return rc;
}
