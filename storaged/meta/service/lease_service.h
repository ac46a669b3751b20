/* Holds the requests that wait because of shared leases (shared_leases.h):
 * "RenewShares" requests, which wait for the next recall, and requests whose
 * reply is delayed until older leases end. Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/session/shared_leases.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"

struct lease_service;

/* `shard` and `shared_leases` are borrowed. Errors: -ENOMEM */
MUST_CHECK int lease_service_new(struct shard *shard,
                                 struct shared_leases *shared_leases,
                                 struct lease_service **ret_service);

/* Set the timer, which is borrowed, before the first request. Remove it from
 * its runner only after shared_leases_resign() and lease_service_flush(). */
void lease_service_set_timer(struct lease_service *service,
                             struct txn_shard *timer);

/* Call it after the timer has been removed. NULL is allowed. */
void lease_service_free(struct lease_service *service);

/* Serve and consume a RenewShares request of a live session. */
void lease_service_renew(struct lease_service *service,
                         struct rpc_request *rpc);

/* Send `reply` as soon as `session` (0: no session) is not in debt, that is, no
 * longer waits for older leases to end (shared_leases.h). If the replica loses
 * the leadership first, the request fails with EREMCHG. Consumes the request;
 * the reply is borrowed. */
void lease_service_reply(struct lease_service *service,
                         uint64_t session,
                         struct rpc_request *rpc,
                         const ProtobufCMessage *reply);

/* Call after the shared leases have changed: replies to the requests that no
 * longer need to wait. */
void lease_service_flush(struct lease_service *service);
