/* The requests that wait because of shared leases (shares.h): those of holders
 * for the next recall, "RenewShares", and those of sessions in debt for their
 * answers. Thread-safe; nothing blocks. */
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

/* Who keeps the time; borrowed. Before any request. It is removed from its
 * runner after shares_resign() and share_service_look(). */
void share_service_set_timer(struct share_service *service,
                             struct txn_shard *timer);

/* After the timer has been removed. NULL is allowed. */
void share_service_free(struct share_service *service);

/* Serve a RenewShares of a session that lives; consumes the request. */
void share_service_renew(struct share_service *service,
                         struct rpc_request *rpc);

/* Answer a request of the session, 0: of nobody, as soon as it is not in debt;
 * with EREMCHG if the replica does not lead that long. Consumes the request;
 * the reply is borrowed. */
void share_service_reply(struct share_service *service,
                         uint64_t session,
                         struct rpc_request *rpc,
                         const ProtobufCMessage *reply);

/* The shares have changed: answer who need not wait any more. */
void share_service_look(struct share_service *service);
