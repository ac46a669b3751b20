/* The job that has the nodes set space aside for the shard's reservations, and
 * serves Reserve (docs/design/usage.md).
 *
 * A node gets its figure once from each leader, and again only if the figure
 * has changed or the node has restarted. That includes a figure of 0, because
 * the node may have missed the previous leader's last request. */
#pragma once

#include "storaged/meta/shard/shard_job.h"

/* Its state is a struct shard_job, whose queue takes the Reserve requests. */
extern const struct shard_job_type reservations_job;

/* Call after each entry. The caller also wakes the job when the replica begins
 * to serve, when slots have moved, and through healer_connect(). */
void reservations_applied(struct shard_job *job);

/* The files' reserved bytes, as last sent to the nodes. Any thread. */
uint64_t reservations_published(struct shard_job *job);
