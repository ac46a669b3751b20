#include "cluster/map/cluster_aliases.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/cluster_revoked.h"
#include "cluster/map/id_list.h"
#include "proto/wire.h"

const char *cluster_aliases_find(const struct cluster_map *map, uint64_t id)
{
    for (size_t i = 0; i < map->n_aliases; i++) {
        if (map->aliases[i].id == id) {
            return map->aliases[i].name;
        }
    }
    return nullptr;
}

static void remove_at(Gabion__ClusterMap *message, size_t index)
{
    gabion__user_alias__free_unpacked(message->alias[index], nullptr);
    message->alias[index] = message->alias[--message->n_alias];
}

/* An older stream still has the alias, and must not bring it back. */
static int revoke_at(Gabion__ClusterMap *message, size_t index)
{
    const Gabion__UserAlias *alias = message->alias[index];
    int rc = cluster_revoked_add_user(message, alias->id, alias->name);

    remove_at(message, index);
    return rc;
}

int cluster_aliases_change(Gabion__ClusterMap *message,
                           const Gabion__UserAlias *alias)
{
    bool is_wanted = alias->name[0] != '\0';

    if (alias->id == 0 || (is_wanted && !role_is_name(alias->name))) {
        return -EINVAL;
    }
    for (size_t i = 0; i < message->n_alias; i++) {
        if (message->alias[i]->id == alias->id) {
            return is_wanted ? 0 : revoke_at(message, i);
        }
    }
    for (size_t i = 0; i < message->n_client; i++) {
        is_wanted &= message->client[i]->id != alias->id;
    }
    if (!is_wanted ||
        cluster_revoked_has_user(message->removed_copies, alias->id) ||
        id_list_has64(message->forgotten, message->n_forgotten, alias->id)) {
        return 0;
    }
    return message->n_alias < CLUSTER_ALIASES_MAX
               ? WIRE_APPEND(message, alias, alias)
               : -EUSERS;
}

void cluster_aliases_remove(Gabion__ClusterMap *message, const char *name)
{
    for (size_t i = message->n_alias; i-- > 0;) {
        if (name == nullptr || strcmp(message->alias[i]->name, name) == 0) {
            remove_at(message, i);
        }
    }
}

int cluster_aliases_decode(const Gabion__ClusterMap *message,
                           struct cluster_map *map)
{
    map->aliases = calloc(message->n_alias + 1, sizeof *map->aliases);
    if (map->aliases == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < message->n_alias; i++) {
        struct cluster_alias *alias = &map->aliases[map->n_aliases++];

        alias->id = message->alias[i]->id;
        (void)snprintf(alias->name, sizeof alias->name, "%s",
                       message->alias[i]->name);
    }
    return 0;
}

int cluster_aliases_encode(const struct cluster_map *map,
                           Gabion__ClusterMap *message)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < map->n_aliases; i++) {
        Gabion__UserAlias alias;

        gabion__user_alias__init(&alias);
        alias.id = map->aliases[i].id;
        alias.name = map->aliases[i].name;
        rc = WIRE_APPEND(message, alias, &alias);
    }
    return rc;
}
