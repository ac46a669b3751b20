/* The quotas, on the leader of shard 0: serves allowances from the ledger
 * (quota_ledger.h), and keeps the totals in it current. Thread-safe. */
#pragma once

#include "proto/usage.pb-c.h"
#include "storaged/meta/shard/shard_job.h"

/* The timeout of a call to another shard. It allows for an election. */
constexpr int USAGE_CALL_MS = 3000;

struct quota_service; /* the state of the job */

extern const struct shard_job_type quota_service_job;

/* Report that totals may have changed. */
void quota_service_wake(struct quota_service *service);

/* HeartbeatReply.has_quotas, for a reply that is about to be sent. */
bool quota_service_announce(struct quota_service *service);

/* Reply to an AllowanceRequest or a ListQuotasRequest. After an error the
 * caller still owns it. Errors: -EINVAL; those of usage_read_shard() */
MUST_CHECK int quota_service_allow(struct quota_service *service,
                                   struct rpc_request *rpc);
MUST_CHECK int quota_service_list(struct quota_service *service,
                                  struct rpc_request *rpc);

/* Run USAGE_SET_QUOTA. Errors: -EUSERS too many quotas; those of shard_run_op()
 * and usage_read_shard() */
MUST_CHECK int quota_service_set(struct quota_service *service,
                                 Gabion__ChangeUsage *op,
                                 uint32_t *ret_wait_ms);

/* The latest figures, which the caller frees; NULL if there are none. */
Gabion__ListQuotasReply *quota_service_figures(struct quota_service *service);
