/* The encryption keys in the map. Releases up to 0.3.0 accept only the numbers
 * up to OBJECT_KEYS_MAX, so an encoded map has the others in a second list. */
#pragma once

#include "cluster/map/cluster_map.h"

/* The key with this number, or NULL. Borrowed from the message. */
const Gabion__DataKey *cluster_keys_find(const Gabion__ClusterMap *message,
                                         uint32_t number);

/* The key for new data, or NULL. Borrowed from the message. */
const Gabion__DataKey *cluster_keys_newest(const Gabion__ClusterMap *message);

/* Errors: -ENOMEM */
MUST_CHECK int cluster_keys_append(Gabion__ClusterMap *message,
                                   const struct cluster_key *key);

/* Make the ring encrypt new data as the map requires. */
void cluster_keys_select(const struct cluster_map *map, struct key_ring *ring);

/* Parts of validate_cluster_map(), cluster_map_decode() and
 * cluster_map_encode(), with their errors. */
MUST_CHECK int cluster_keys_validate(const Gabion__ClusterMap *message,
                                     struct errmsg *msg);
MUST_CHECK int cluster_keys_decode(const Gabion__ClusterMap *message,
                                   struct cluster_map *map);
MUST_CHECK int cluster_keys_encode(const struct cluster_map *map,
                                   Gabion__ClusterMap *message);
