/* "/gabion.Meta/Heartbeat": keeps a session alive and reports new orphans to
 * it. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"

/* Maximum number of orphans in one heartbeat reply. */
#define META_ORPHANS_MAX 65536u

/* Reply to the request, on a leader whose sessions expire after `expiry_ms`.
 * Errors, after which the caller still owns the request: -ESTALE the session
 * has expired; -ENOMEM; those of shard_reader_take() and meta_read_orphans() */
MUST_CHECK int meta_heartbeat_serve(struct shard *shard,
                                    struct sessions *sessions,
                                    int64_t expiry_ms,
                                    struct rpc_request *rpc);
