/* The job that logs when a session becomes dormant or wakes, and that closes
 * the sessions which are claimed (session/session_dormancy.h). Clients wait for
 * those entries, so the reaper, whose steps take seconds, does not write them.
 */
#pragma once

#include "storaged/meta/shard/shard_job.h"

extern const struct shard_job_type dormancy_job;

/* Submit the shard's own CloseSession op. `*ret_error` is the op's result.
 * Errors: those of shard_run() */
MUST_CHECK int dormancy_submit(struct shard *shard,
                               uint64_t session,
                               Gabion__Dormancy dormancy,
                               int *ret_error);
