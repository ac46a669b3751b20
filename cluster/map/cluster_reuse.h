/* What the map records about the clients and volumes whose entries have left
 * it, so that their numbers can be used again (docs/design/access-control.md).
 */
#pragma once

#include "cluster/map/cluster_map.h"

/* An element of ClusterMap.reuses has its count in these bits. Above them is 0,
 * or 1 + the generation of a volume that a restore has brought back. */
constexpr unsigned REUSE_COUNT_BITS = 20;
constexpr unsigned REUSE_COUNT_MAX = (1u << REUSE_COUNT_BITS) - 1;

static inline bool cluster_reuse_is_confined(uint64_t id)
{
    return (id & CLUSTER_CONFINED_BITS) == CLUSTER_CONFINED_BITS;
}

/* Whether the client with this id has been removed. May be false for an
 * unlisted confined client, which is refused anyway. */
bool cluster_reuse_is_removed(const struct cluster_map *map, uint64_t id);

/* The top 16 bits for the id of a new unconfined client. With them, no earlier
 * map takes it for a removed one. */
uint64_t cluster_reuse_id_prefix(const struct cluster_map *map);

/* The generation that an element of ClusterMap.reuses stands for. */
uint32_t cluster_reuse_generation_of(uint32_t reuses);

/* Whether new data of the realm must not have this generation. The next few are
 * allowed, because the writer may have a newer map. */
bool cluster_reuse_is_outdated(const struct cluster_map *map,
                               uint32_t realm,
                               uint32_t generation);

/* The generation in the key versions of the realm's new data; 0: its number has
 * not been reused. */
uint32_t cluster_reuse_generation(const struct cluster_map *map,
                                  uint32_t realm);

/* Whether the session is from before the entry with this number was added. It
 * is then not that client's, even if it has the client's number. */
bool cluster_reuse_predates(const struct cluster_map *map,
                            uint64_t session,
                            uint32_t number);

/* Whether another volume may have had the realm's number. A restore or a
 * recovery can lose the count of such a use, so this holds for all volumes
 * added after one. */
bool cluster_reuse_may_be_reused(const struct cluster_map *map, uint32_t realm);

/* How often any number has been freed. */
uint64_t cluster_reuse_count(const struct cluster_map *map);

/* The name of the client that only stands for a volume. */
void cluster_reuse_name_volume(uint64_t id, char ret_name[ROLE_NAME_SIZE]);

/* The enclosing realm in an encoded map. `number` must be set first. */
uint32_t cluster_reuse_above(const Gabion__Confines *confines);
void cluster_reuse_set_above(Gabion__Confines *confines, uint32_t above);

/* Parts of validate_cluster_map(), cluster_map_decode() and
 * cluster_map_encode(), with their errors. The numbers of the clients must be
 * valid, and the clients must be encoded first. */
MUST_CHECK int cluster_reuse_validate(const Gabion__ClusterMap *message,
                                      struct errmsg *msg);
void cluster_reuse_decode(const Gabion__ClusterMap *message,
                          struct cluster_map *map);
MUST_CHECK int cluster_reuse_encode(const struct cluster_map *map,
                                    Gabion__ClusterMap *message);
