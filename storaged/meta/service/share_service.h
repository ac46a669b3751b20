/* Holds the requests that wait because of shared leases (shares.h):
 * "RenewShares" requests, which wait for the next recall, and requests whose
 * reply is delayed until older leases end. Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/session/shares.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"

struct share_service;

/* `shard` and `shares` are borrowed. Errors: -ENOMEM */
MUST_CHECK int share_service_new(struct shard *shard,
                                 struct shares *shares,
                                 struct share_service **ret_service);

/* Set the timer, which is borrowed, before the first request. Remove it from
 * its runner only after shares_resign() and share_service_look(). */
void share_service_set_timer(struct share_service *service,
                             struct txn_shard *timer);

/* Call it after the timer has been removed. NULL is allowed. */
void share_service_free(struct share_service *service);

/* Serve and consume a RenewShares request of a live session. */
void share_service_renew(struct share_service *service,
                         struct rpc_request *rpc);

/* Send `reply` as soon as `session` (0: no session) is not in debt, that is, no
 * longer waits for older leases to end (shares.h). If the replica loses the
 * leadership first, the request fails with EREMCHG. Consumes the request; the
 * reply is borrowed. */
void share_service_reply(struct share_service *service,
                         uint64_t session,
                         struct rpc_request *rpc,
                         const ProtobufCMessage *reply);

/* Call after the shared leases have changed: replies to the requests that no
 * longer need to wait. */
void share_service_look(struct share_service *service);
