/* "/gabion.Meta/Heartbeat": a session lives, and hears of new orphans. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"

/* Orphans told in one heartbeat. */
#define META_ORPHANS_MAX 65536u

/* Answer the request, at a leader whose sessions expire after `expiry_ms`.
 * Errors, after which it is still the caller's: -ESTALE the session has
 * expired; -ENOMEM; those of shard_reader_take() and meta_read_orphans() */
MUST_CHECK int meta_heartbeat_serve(struct shard *shard,
                                    struct sessions *sessions,
                                    int64_t expiry_ms,
                                    struct rpc_request *rpc);
