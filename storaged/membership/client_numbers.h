/* Allocates the numbers of confined clients and volumes, and frees the entries
 * of removed ones. Pure. After an error the caller must discard the map. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "cluster/map/realm_set.h"

/* Whether an entry has this number. */
bool client_numbers_has(const Gabion__ClusterMap *map, uint32_t number);

/* The free number that has been used least often; 0: there is none. One of
 * `resting`, which may be NULL, is the last choice. */
uint32_t client_numbers_choose(const Gabion__ClusterMap *map,
                               const struct realm_set *resting);

/* Record the session counter of shard 0 in the entry that was just added, for
 * cluster_reuse_predates(). */
void client_numbers_begin(Gabion__ClusterMap *map, uint64_t next_session);

/* Drop the entries of removed clients that have no number, or one that is
 * `unused` in all shards and that no remaining entry refers to. Increments the
 * map's version. Errors: -EALREADY there are none; -ENOMEM */
MUST_CHECK int client_numbers_free(Gabion__ClusterMap *map,
                                   const struct realm_set *unused);

/* Prepare `map` for the metadata of a backup, whose map is `old`. The volumes
 * that have been dropped since then move from `old` to `map`, as removed
 * clients. Later clients that would have access to them, or leave no room, are
 * dropped. Errors: -ENOMEM */
MUST_CHECK int client_numbers_restore(Gabion__ClusterMap *map,
                                      Gabion__ClusterMap *old);

/* The highest first session of any entry, or 0. */
uint64_t client_numbers_latest_session(const Gabion__ClusterMap *map);

/* Let all clients own their sessions from `next_session` on. After a restore or
 * a recovery, the counter can be lower than when they were added. */
void client_numbers_restart(Gabion__ClusterMap *map, uint64_t next_session);
