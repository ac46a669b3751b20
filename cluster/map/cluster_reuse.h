/* What the map records about the clients and volumes whose entries have left
 * it, so that their numbers can be used again (docs/design/access-control.md).
 */
#pragma once

#include "cluster/map/cluster_map.h"

/* Whether the client with this id must be refused because it has been removed.
 */
bool cluster_reuse_is_removed(const struct cluster_map *map, uint64_t id);

/* The generation in the key versions of the realm's new data; 0: its number has
 * not been reused. */
uint32_t cluster_reuse_generation(const struct cluster_map *map,
                                  uint32_t realm);

/* How often any number has been freed. */
uint64_t cluster_reuse_count(const struct cluster_map *map);

/* The name of the client that only stands for a volume. */
void cluster_reuse_name_volume(uint64_t id, char ret_name[ROLE_NAME_SIZE]);

/* The enclosing realm in an encoded map. `number` must be set first. */
uint32_t cluster_reuse_above(const Gabion__Confines *confines);
void cluster_reuse_set_above(Gabion__Confines *confines, uint32_t above);

/* Parts of validate_cluster_map(), cluster_map_decode() and
 * cluster_map_encode(), with their errors. The numbers of the clients must be
 * valid. */
MUST_CHECK int cluster_reuse_validate(const Gabion__ClusterMap *message,
                                      struct errmsg *msg);
void cluster_reuse_decode(const Gabion__ClusterMap *message,
                          struct cluster_map *map);
MUST_CHECK int cluster_reuse_encode(const struct cluster_map *map,
                                    Gabion__ClusterMap *message);
