/* The job that has the nodes set space aside for the shard's reservations, and
 * serves Reserve (docs/design/usage.md). A shard without any contacts no node.
 */
#pragma once

#include "storaged/meta/shard/shard_job.h"

/* Its state is a struct shard_job, whose queue takes the Reserve requests. */
extern const struct shard_job_type reservations_job;

/* Call after each entry. The caller also wakes the job when the replica begins
 * to serve, and when slots have moved. */
void reservations_applied(struct shard_job *job);
