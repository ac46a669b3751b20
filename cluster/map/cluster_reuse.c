#include "cluster/map/cluster_reuse.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/id_list.h"
#include "cluster/meta/session_number.h"

constexpr int ID_PREFIX_SHIFT = 48;
constexpr unsigned GENERATIONS_AHEAD_MAX = 64;

/* Unlisted clients with ids up to this one count as removed. */
static uint64_t id_floor(const struct cluster_map *map)
{
    return map->n_forgotten == MAP_CLIENTS_MAX &&
                   !cluster_reuse_is_confined(map->forgotten[0])
               ? map->forgotten[0]
               : 0;
}

bool cluster_reuse_is_removed(const struct cluster_map *map, uint64_t id)
{
    const struct cluster_client_entry *client = cluster_map_client(map, id);

    if (client != nullptr) {
        return client->is_removed;
    }
    return id_list_has64(map->forgotten, map->n_forgotten, id) ||
           (id_floor(map) != 0 && id <= id_floor(map));
}

uint64_t cluster_reuse_id_prefix(const struct cluster_map *map)
{
    uint64_t prefix = (id_floor(map) >> ID_PREFIX_SHIFT) + 1;
    uint64_t last = (CLUSTER_CONFINED_BITS >> ID_PREFIX_SHIFT) - 1;

    return id_floor(map) != 0 ? MIN(prefix, last) << ID_PREFIX_SHIFT : 0;
}

static uint32_t get_reuses(const struct cluster_map *map, uint32_t realm)
{
    return realm != 0 && realm <= MAP_CLIENTS_MAX ? map->n_reuses[realm] : 0;
}

uint32_t cluster_reuse_generation_of(uint32_t reuses)
{
    uint32_t restored = reuses >> REUSE_COUNT_BITS;
    uint32_t n = restored != 0 ? restored - 1 : reuses;

    return n == 0 ? 0 : (n - 1) % KEY_GENERATION_MAX + 1;
}

uint32_t cluster_reuse_generation(const struct cluster_map *map, uint32_t realm)
{
    return cluster_reuse_generation_of(get_reuses(map, realm));
}

bool cluster_reuse_is_outdated(const struct cluster_map *map,
                               uint32_t realm,
                               uint32_t generation)
{
    uint32_t n = get_reuses(map, realm) & REUSE_COUNT_MAX;
    bool is_outdated = generation != cluster_reuse_generation(map, realm);

    for (uint32_t i = 0; is_outdated && i < GENERATIONS_AHEAD_MAX; i++) {
        is_outdated = generation != (n + i) % KEY_GENERATION_MAX + 1;
    }
    return is_outdated;
}

bool cluster_reuse_predates(const struct cluster_map *map,
                            uint64_t session,
                            uint32_t number)
{
    return number <= MAP_CLIENTS_MAX && session < map->first_sessions[number];
}

bool cluster_reuse_may_be_reused(const struct cluster_map *map, uint32_t realm)
{
    return (get_reuses(map, realm) & REUSE_COUNT_MAX) != 0 ||
           cluster_reuse_predates(map, SESSION_SKIP_MIN, realm);
}

uint64_t cluster_reuse_count(const struct cluster_map *map)
{
    uint64_t n = 0;

    for (uint32_t realm = 1; realm <= MAP_CLIENTS_MAX; realm++) {
        n += map->n_reuses[realm] & REUSE_COUNT_MAX;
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

        if (confines == nullptr) {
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
    for (size_t i = 0; i < message->n_reuses; i++) {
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
    if (message->reuses == nullptr || message->forgotten == nullptr) {
        return -ENOMEM;
    }
    message->n_reuses = n;
    memcpy(message->reuses, map->n_reuses, n * sizeof *message->reuses);
    message->n_forgotten = map->n_forgotten;
    memcpy(message->forgotten, map->forgotten,
           map->n_forgotten * sizeof *message->forgotten);
    for (size_t i = 0; i < message->n_client; i++) {
        Gabion__Confines *confines = message->client[i]->confines;

        if (confines != nullptr) {
            confines->first_session = map->first_sessions[confines->number];
        }
    }
    return 0;
}
