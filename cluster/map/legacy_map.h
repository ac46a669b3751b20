/* The cluster map as clients of release 0.1 get it.
 *
 * That release has no slot table. It routes by Shard.first_slot and last_slot,
 * and a mount keeps the ranges of its first map. Once slots have moved, those
 * fields only identify a shard's databases, so such a client gets a copy of the
 * map that has the current ranges in them. Nodes must never use that copy. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "cluster/validate/validate.h"
#include "common/err.h"
#include "proto/cluster.pb-c.h"

#define LEGACY_MAP_SHARDS_MAX 64u

/* Whether each of `n_shards` shards has exactly one range of slots. `shards`
 * has the shard of each slot, below `n_shards`. */
bool legacy_map_has_ranges(const uint8_t shards[METADATA_SLOTS],
                           size_t n_shards);

/* Check that the release can route by this assignment of slots to shards.
 * Errors: -EPROTONOSUPPORT, with cause and remedy in `msg`, which may be NULL
 */
MUST_CHECK int legacy_map_check_slots(const uint8_t shards[METADATA_SLOTS],
                                      size_t n_shards,
                                      struct errmsg *msg);

/* Check that the release can route by a validated map, in which no slot may be
 * waiting to move. Errors: those of legacy_map_check_slots() */
MUST_CHECK int legacy_map_check(const Gabion__ClusterMap *map,
                                struct errmsg *msg);

/* Replace the slot table of a validated map, if it has one, by ranges.
 * After an error, the map is unchanged.
 * Errors: -ETIMEDOUT automatic moves are in progress, and the release repeats
 * its request after this error; those of legacy_map_check() */
MUST_CHECK int legacy_map_convert(Gabion__ClusterMap *map, struct errmsg *msg);

/* Check that a program that supports `feature_level` may use the cluster.
 * Errors: -EPROTONOSUPPORT, described in `msg` */
MUST_CHECK int legacy_map_check_level(const struct cluster_map *map,
                                      uint32_t feature_level,
                                      struct errmsg *msg);
