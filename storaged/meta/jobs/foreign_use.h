/* Finds out how much other shards use of lent and borrowed objects. Such an
 * object becomes garbage only when all shards have left it, each with a copy of
 * its own part. That pays if the parts together are smaller than the object. */
#pragma once

#include "storaged/meta/jobs/victims.h"
#include "storaged/meta/shard/shard_job.h"

/* Set `foreign` of the shared victims, for about half a second. It begins after
 * the id `*cursor`, and advances that. While slots move, two shards have the
 * same extents, so the figures become unknown, except in a source that drains.
 * The victims lose their order. Blocks on RPCs. */
void foreign_use_update(const struct shard_job *job,
                        const struct cluster_map *map,
                        struct victims *victims,
                        struct object_id *cursor);
