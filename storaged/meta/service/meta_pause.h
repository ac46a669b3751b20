/* Pausing a shard: Meta.Pause (proto/metadata.proto).
 *
 * During a pause, requests wait in the shard's queue. The pause ends at its
 * owner's request, when this replica loses the leadership, or after a timeout,
 * in case the owner has died. Its end is reported only after a linearizable
 * read has shown that no other replica has been leader meanwhile. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/service/lease_service.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"

constexpr unsigned META_PAUSE_MS_MAX = 5000;

struct meta_pause;

/* `shard` and `txns` are borrowed. Errors: -ENOMEM */
MUST_CHECK int meta_pause_new(struct shard *shard,
                              struct txn_shard *txns,
                              struct meta_pause **ret_pause);

/* The shard must be stopped and `txns` removed, so that no request is in
 * progress. NULL is allowed. */
void meta_pause_free(struct meta_pause *pause);

/* End any pause, because the replica has gained or lost the leadership. Any
 * thread. */
void meta_pause_end(struct meta_pause *pause);

/* Serve and consume a PauseRequest while this replica is the leader. Any
 * thread. */
void meta_pause_serve(struct meta_pause *pause,
                      struct lease_service *leases,
                      struct rpc_request *rpc);

/* End the pause `id` by shard_resume_with(). Any thread.
 * Errors: -ESTALE it has already ended, and the request is not submitted */
MUST_CHECK int meta_pause_end_with(struct meta_pause *pause,
                                   uint64_t id,
                                   struct shard_request *request);
