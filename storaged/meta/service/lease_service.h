/* The RPC side of a shard's leases, shared (shared_leases.h) and exclusive
 * (lease_queue.h). It sends their recalls (recall_channel.h), and holds the
 * replies that must wait for them. Thread-safe; nothing blocks. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/service/recall_channel.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/session/shared_leases.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"

struct lease_service;

/* All arguments are borrowed. Errors: -ENOMEM */
MUST_CHECK int lease_service_new(struct shard *shard,
                                 struct sessions *sessions,
                                 struct shared_leases *shared_leases,
                                 struct recall_channels *channels,
                                 struct lease_service **ret_service);

/* Set the timer, which is borrowed, before the first request. Remove it from
 * its runner only after the loss of the leadership. */
void lease_service_set_timer(struct lease_service *service,
                             struct txn_shard *timer);

/* Call it after the timer has been removed. NULL is allowed. */
void lease_service_free(struct lease_service *service);

/* Serve and consume a RenewShares request of a live session. */
void lease_service_renew(struct lease_service *service,
                         struct rpc_request *rpc);

/* Send `reply` as soon as `session` (0: no session) has no waits, that is, no
 * longer waits for older leases to end (shared_leases.h). If the replica loses
 * the leadership first, the request fails with EREMCHG. Consumes the request;
 * the reply is borrowed. */
void lease_service_reply(struct lease_service *service,
                         uint64_t session,
                         struct rpc_request *rpc,
                         const ProtobufCMessage *reply);

/* The replica has gained the leadership, after shared_leases_lead(), or has
 * lost it. After a loss all held requests fail with EREMCHG. */
void lease_service_lead(struct lease_service *service, bool leads);

/* Call after each committed entry. */
void lease_service_applied(struct lease_service *service,
                           const Gabion__Batch *batch);

/* As lease_queue_block() and lease_queue_await_turn(), and send the recall.
 * They end the holder's session if it is dormant. */
void lease_service_block(struct lease_service *service,
                         const struct meta_lease_conflict *conflict);
MUST_CHECK int lease_service_await_turn(struct lease_service *service,
                                        const Gabion__GetAttrRequest *request,
                                        uint64_t holder,
                                        int64_t *pause_ms);

/* A lock of `holder` is wanted. As sessions_claim(). */
bool lease_service_claim(struct lease_service *service, uint64_t holder);

/* Borrowed. */
struct lease_queue *lease_service_queue(struct lease_service *service);
