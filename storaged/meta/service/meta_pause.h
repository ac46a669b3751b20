/* Pauses of a shard: "/gabion.Meta/Pause" (proto/metadata.proto).
 *
 * While it lasts, requests wait in the shard's queue. It ends when its owner
 * says so, when this replica ceases to lead, and by itself: whoever has begun
 * it may have died. Its end is told only after a linearizable read has shown
 * that nobody else has led meanwhile. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/meta/txn/txn_runner.h"

#define META_PAUSE_MS_MAX 5000u

struct meta_pause;

/* All borrowed. Errors: -ENOMEM */
MUST_CHECK int meta_pause_new(struct shard *shard,
                              struct txn_shard *txns,
                              struct meta_pause **ret_pause);

/* The shard has stopped, and `txns` is gone: no request is under way. NULL is
 * allowed. */
void meta_pause_free(struct meta_pause *pause);

/* The replica has begun to lead, or ceased to: there is no pause. Any thread.
 */
void meta_pause_end(struct meta_pause *pause);

/* Serve a PauseRequest, while this replica leads; consumes it. Any thread. */
void meta_pause_serve(struct meta_pause *pause, struct rpc_request *rpc);
