/* Serves the RPCs of proto/usage.proto for one shard, and runs its share sender
 * and its name pass. Without changes, it does nothing. Thread-safe. */
#pragma once

#include "proto/usage.pb-c.h"
#include "storaged/meta/shard/shard_job.h"

struct usage_service; /* the state of the job */

extern const struct shard_job_type usage_service_job;

/* Report that an entry was applied or, with NULL, that the replica now serves.
 */
void usage_service_wake(struct usage_service *service,
                        const Gabion__Batch *batch);

/* Serve and consume a request of RPCS_OF_USAGE_SERVICE. */
void usage_service_serve(struct usage_service *service,
                         struct rpc_request *rpc);

/* See quota_service_announce() and quota_service_figures(). Outside shard 0 the
 * results are false and NULL. */
bool usage_service_announce(struct usage_service *service);
Gabion__ListQuotasReply *usage_service_figures(struct usage_service *service);
