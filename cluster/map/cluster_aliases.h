/* The ids of other clusters' S3 users in the map (UserAlias). An alias is no
 * client and has no key, so it admits no caller. */
#pragma once

#include "cluster/map/cluster_map.h"

constexpr unsigned CLUSTER_ALIASES_MAX = 4096;

struct cluster_alias {
    uint64_t id;
    char name[ROLE_NAME_SIZE];
};

/* The name for which an id stands, or NULL. Borrowed from the map. */
const char *cluster_aliases_find(const struct cluster_map *map, uint64_t id);

/* Add an alias, or remove it if it has no name. The id of a client, even of a
 * removed one, is ignored. Errors: -EINVAL; -EUSERS there are too many; -ENOMEM
 */
MUST_CHECK int cluster_aliases_change(Gabion__ClusterMap *message,
                                      const Gabion__UserAlias *alias);

/* Remove the aliases with this name or, with NULL, all. */
void cluster_aliases_remove(Gabion__ClusterMap *message, const char *name);

/* Parts of cluster_map_decode() and cluster_map_encode(). Errors: -ENOMEM */
MUST_CHECK int cluster_aliases_decode(const Gabion__ClusterMap *message,
                                      struct cluster_map *map);
MUST_CHECK int cluster_aliases_encode(const struct cluster_map *map,
                                      Gabion__ClusterMap *message);
