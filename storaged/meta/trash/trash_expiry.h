/* Gives each new entry of a shard's trash its end, and deletes the entries that
 * no rule covers or that have ended. The garbage collector runs it. */
#pragma once

#include "storaged/meta/shard/shard.h"
#include "storaged/scrub/object_query.h"

/* Do what is due at the agreed time `now_ms`. If that is 0, no period begins or
 * ends. `query` leads to the other shards. Errors are logged. Returns the
 * milliseconds until the next run, or -1: until a name is removed. */
int64_t trash_expiry_run(struct shard *shard,
                         const struct object_query *query,
                         int64_t now_ms);
