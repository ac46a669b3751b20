/* A full hot tier has no room for the copy that would free its dead bytes, and
 * writes that spill add more of those. So the cleaner *evicts* an object: its
 * copy goes to the cold tier, where it may take what a writer could. */
#pragma once

#include "storaged/meta/jobs/rewrite_plan.h"
#include "storaged/meta/shard/shard_job.h"

/* Give a plan for one object the policy of its files' cold tier.
 * Errors: -EAGAIN they do not have one such tier, or it lacks the room; those
 * of meta_read_uses() */
MUST_CHECK int eviction_plan(struct shard_job *job,
                             const struct cluster_map *map,
                             struct rewrite_plan *plan);
