/* Ends the quotas of removed directories, a few for each quota that is added.
 * A quota stays while the trash has its directory. It also stays while a
 * rollback could bring that back, unless there is no room for the new one. */
#pragma once

#include "storaged/meta/shard/shard_job.h"

/* Fewer quotas cost nothing worth saving. */
constexpr unsigned QUOTA_SWEEP_MIN = 64;

/* Examine some of the `n` ascending quota keys, from the one after `*last` on,
 * and advance `*last`. `job` is of shard 0. Blocks for about a second at most.
 * A quota whose directory cannot be queried stays. */
void quota_sweep(struct shard_job *job,
                 const uint64_t *keys,
                 size_t n,
                 uint64_t *last);
