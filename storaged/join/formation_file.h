/* A node's persistent record of the cluster bootstrap (see formation.h): the
 * file `formation` in the data directory, and lists of initial members
 * ("founders"). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"

/* An initial member of the cluster and its data directory. */
struct initial_member {
    uint32_t node;
    uint64_t incarnation; /* not 0 */
    int64_t started_ns;
};

/* Create a choice from `founders`, which has one element per node of `map`, in
 * map order. The choice includes the ids of the first replicas. With `by_host`,
 * blocks and replicas are placed by failure domain
 * (cluster/map/failure_domain.h). Returns NULL when out of memory. Free the
 * result with gabion__formation__free_unpacked(choice, NULL). */
Gabion__Formation *formation_choice_new(const struct cluster_map *map,
                                        const struct initial_member *founders,
                                        bool by_host);

/* Whether a formation received from a peer is agreed and of this cluster. */
bool formation_may_join(const Gabion__Formation *formation, uint64_t cluster);

/* Whether the data directory `self` may choose a formation received from a
 * peer. */
bool formation_may_choose(const Gabion__Formation *formation,
                          uint64_t cluster,
                          const struct initial_member *self);

/* Whether a list received from a peer is valid: founders with ascending ids. */
bool formation_is_valid_list(Gabion__Founder *const *list, size_t n);

/* Whether `list` equals the list in `choice`. */
bool formation_is_same(const Gabion__Formation *choice,
                       Gabion__Founder *const *list,
                       size_t n);

/* Return the entry of `node` in the list, or NULL if it has none. */
const Gabion__Founder *formation_find(Gabion__Founder *const *list,
                                      size_t n,
                                      uint32_t node);

/* Make the choice durable. Errors: those of state_file_save() */
MUST_CHECK int formation_file_save(const char *dir,
                                   const Gabion__Formation *choice);

/* If the data directory `dir`, a descriptor, has a saved choice, record that
 * the directory is no longer an initial member.
 * Errors: those of state_file_load(), described in `msg`, and of
 *         state_file_save() */
MUST_CHECK int formation_file_leave(int dir, struct errmsg *msg);

/* Read the file; `*ret_choice` is NULL if it does not exist. `self` and
 * `cluster` identify the data directory.
 * Errors, described in `msg`: those of state_file_load(); -EBADMSG the file is
 * of another data directory */
MUST_CHECK int formation_file_load(const char *dir,
                                   uint64_t cluster,
                                   const struct initial_member *self,
                                   Gabion__Formation **ret_choice,
                                   struct errmsg *msg);

/* Record that the cluster with this map has formed, without any of the present
 * data directories. Nodes that have lost their own record then join the cluster
 * instead of forming an empty one, whose ids would repeat those of the first.
 * Join tokens from before `created_ns` (not negative) are void.
 *
 * Errors: -EINVAL the map is invalid; those of formation_file_save() */
MUST_CHECK int formation_file_restore(const char *dir,
                                      const Gabion__ClusterMap *message,
                                      int64_t created_ns);
