#include "cluster/map/cluster_reuse.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

bool cluster_reuse_is_removed(const struct cluster_map *map, uint64_t id)
{
    const struct cluster_client_entry *client = cluster_map_client(map, id);

    if (client != NULL) {
        return client->is_removed;
    }
    for (size_t i = 0; i < map->n_forgotten; i++) {
        if (map->forgotten[i] == id) {
            return true;
        }
    }
    return map->n_forgotten == MAP_CLIENTS_MAX;
}

uint32_t cluster_reuse_generation(const struct cluster_map *map, uint32_t realm)
{
    uint32_t n = realm <= MAP_CLIENTS_MAX ? map->n_reuses[realm] : 0;

    return n == 0 ? 0 : (n - 1) % KEY_GENERATION_MAX + 1;
}

uint64_t cluster_reuse_count(const struct cluster_map *map)
{
    uint64_t n = 0;

    for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
        n += map->n_reuses[realm];
    }
    return n;
}

void cluster_reuse_name_volume(uint64_t id, char ret_name[ROLE_NAME_SIZE])
{
    (void)snprintf(ret_name, ROLE_NAME_SIZE, "volume-%08" PRIx32, (uint32_t)id);
}

uint32_t cluster_reuse_above(const Gabion__Confines *confines)
{
    return confines->higher_above != 0 ? confines->higher_above
                                       : confines->above;
}

void cluster_reuse_set_above(Gabion__Confines *confines, uint32_t above)
{
    confines->above = above < confines->number ? above : 0;
    confines->higher_above = above < confines->number ? 0 : above;
}

/* Each realm is linked in turn, unless that would close a cycle. */
static bool is_tree(const Gabion__ClusterMap *message)
{
    uint32_t parents[MAP_CLIENTS_MAX + 1] = { 0 };

    for (size_t i = 0; i < message->n_client; i++) {
        const Gabion__Confines *confines = message->client[i]->confines;

        if (confines == NULL) {
            continue;
        }
        for (uint32_t up = cluster_reuse_above(confines); up != 0;
             up = parents[up]) {
            if (up > MAP_CLIENTS_MAX || up == confines->number) {
                return false;
            }
        }
        parents[confines->number] = cluster_reuse_above(confines);
    }
    return true;
}

int cluster_reuse_validate(const Gabion__ClusterMap *message,
                           struct errmsg *msg)
{
    if (message->n_reuses > MAP_CLIENTS_MAX + 1 ||
        message->n_forgotten > MAP_CLIENTS_MAX) {
        errmsg_set(msg, "too many records of removed clients");
        return -EINVAL;
    }
    if (!is_tree(message)) {
        errmsg_set(msg, "the nesting of the volumes is invalid");
        return -EINVAL;
    }
    return 0;
}

void cluster_reuse_decode(const Gabion__ClusterMap *message,
                          struct cluster_map *map)
{
    for (size_t i = 1; i < message->n_reuses; i++) {
        map->n_reuses[i] = message->reuses[i];
    }
    for (size_t i = 0; i < message->n_forgotten; i++) {
        map->forgotten[map->n_forgotten++] = message->forgotten[i];
    }
}

int cluster_reuse_encode(const struct cluster_map *map,
                         Gabion__ClusterMap *message)
{
    size_t n = MAP_CLIENTS_MAX + 1;

    while (n > 0 && map->n_reuses[n - 1] == 0) {
        n--;
    }
    message->reuses = calloc(n + 1, sizeof *message->reuses);
    message->forgotten =
        calloc(map->n_forgotten + 1, sizeof *message->forgotten);
    if (message->reuses == NULL || message->forgotten == NULL) {
        return -ENOMEM;
    }
    message->n_reuses = n;
    memcpy(message->reuses, map->n_reuses, n * sizeof *message->reuses);
    message->n_forgotten = map->n_forgotten;
    memcpy(message->forgotten, map->forgotten,
           map->n_forgotten * sizeof *message->forgotten);
    return 0;
}
