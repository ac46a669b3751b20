/* The difference between two versions of the cluster map. It is one zstd frame
 * of the packed new map, with the packed old one as its prefix, and so covers
 * every field. The functions are pure. */
#pragma once

#include "common/err.h"
#include "proto/cluster.pb-c.h"

/* The caller frees `ret_delta->data`. Errors: -ENOMEM */
MUST_CHECK int map_delta_make(const Gabion__ClusterMap *old,
                              const Gabion__ClusterMap *new,
                              ProtobufCBinaryData *ret_delta);

/* Rebuild the new map, which is not validated. The caller frees it with
 * gabion__cluster_map__free_unpacked().
 *
 * Errors: -EBADMSG  The delta is invalid, or was made from another map.
 *         -ENOMEM   Out of memory. */
MUST_CHECK int map_delta_apply(const Gabion__ClusterMap *old,
                               ProtobufCBinaryData delta,
                               Gabion__ClusterMap **ret_new);
