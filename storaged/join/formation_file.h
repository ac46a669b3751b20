/* What a node keeps of the founding of its cluster (see formation.h): the file
 * `formation` of the data directory, and lists of founders. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "proto/cluster_map.h"

/* A founder, and a data directory of this cluster. */
struct founder {
    uint32_t node;
    uint64_t incarnation; /* not 0 */
    int64_t started_ns;
};

/* A choice of `founders`, one for each node of `map` in its order, with the ids
 * of the first replicas. With `by_host`, blocks and replicas are placed by
 * failure domain (proto/failure_domain.h). NULL when out of memory. Free with
 * gabion__formation__free_unpacked(choice, NULL). */
Gabion__Formation *formation_choice_new(const struct cluster_map *map,
                                        const struct founder *founders,
                                        bool by_host);

/* A copy, or NULL when out of memory. */
Gabion__Formation *formation_copy(const Gabion__Formation *formation);

/* Whether what a peer sends is the formation of this cluster, agreed. */
bool formation_may_join(const Gabion__Formation *formation, uint64_t cluster);

/* Whether a list that a peer sends is one: founders with ascending ids. */
bool formation_is_list(Gabion__Founder *const *list, size_t n);

/* Whether the list is the one of the choice. */
bool formation_is_same(const Gabion__Formation *choice,
                       Gabion__Founder *const *list,
                       size_t n);

/* The place of `node` in the list, NULL when it is not there. */
const Gabion__Founder *formation_find(Gabion__Founder *const *list,
                                      size_t n,
                                      uint32_t node);

/* Make the choice durable. Errors: those of state_file_save() */
MUST_CHECK int formation_file_save(const char *dir,
                                   const Gabion__Formation *choice);

/* If there is a choice: the data directory `dir`, a descriptor, is none of the
 * founders' any more. Errors: those of state_file_load(), told in `msg`, and
 * state_file_save() */
MUST_CHECK int formation_file_leave(int dir, struct errmsg *msg);

/* Read the file; `*ret_choice` is NULL when there is none. `self` and the
 * cluster are those of the data directory. Errors: those of state_file_load(),
 * and -EBADMSG when it is of another data directory; told in `msg`. */
MUST_CHECK int formation_file_load(const char *dir,
                                   uint64_t cluster,
                                   const struct founder *self,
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
