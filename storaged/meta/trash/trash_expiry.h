/* Gives each new entry of a shard's trash its end, and deletes the entries that
 * no rule covers or that have ended. The garbage collector runs it. */
#pragma once

#include "storaged/meta/shard/shard.h"
#include "storaged/scrub/object_query.h"

struct agreed_time;

/* Do what is due. Without an agreed time, no period begins or
 * ends. `query` leads to the other shards. Errors are logged. Returns the
 * milliseconds until the next run, or -1: until a name is removed. */
int64_t trash_expiry_run(struct shard *shard,
                         const struct object_query *query,
                         struct agreed_time *agreed);
