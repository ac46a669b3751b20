/* Frees fast disks of the objects that only a backup's hold keeps.
 *
 * The backup names such an object, so it cannot be rewritten into a cold tier.
 * It is *parked* instead: the healer takes slower nodes of its list for its
 * homes, and deletes it from the faster ones once those have all its blocks.
 * Readers and the collector visit the whole list anyway. The inventory deletes
 * no block of a parked object, and none at all after a restore until repair has
 * brought the blocks back. */
#pragma once

#include "storaged/meta/jobs/heal_work.h"
#include "storaged/meta/shard/shard.h"

/* Reorder the object's list so that `k` + `m` usable slower nodes come first.
 * Returns false if it has too few, or if they would survive the loss of a
 * failure domain less well than its homes. Pure. */
bool heal_parking_list(const struct cluster_map *map,
                       const struct meta_stored_object *object,
                       uint32_t ret_list[PLACEMENT_WIDTH_MAX]);

/* Give the parked objects of the batch such lists, in place of their own.
 * Errors: those of SHARD_QUERY() */
MUST_CHECK int heal_parking_assign(struct shard *shard,
                                   const struct cluster_map *map,
                                   struct heal_work *work);

/* Delete the parked objects of the batch from the nodes of their class, if all
 * their blocks are durable on slower ones. A node that fails keeps its blocks
 * until the hold ends. */
void heal_parking_evict(const struct cluster_map *map, struct heal_work *work);
