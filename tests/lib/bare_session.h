/* A session at one shard that sends only the ops of its test: no heartbeats,
 * and no retries under a new number. */
#pragma once

#include "cluster/calls/routes.h"

struct bare_session {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    uint32_t shard;
    uint64_t number;   /* 0: shard 0 assigns it */
    uint64_t sequence; /* of the last op */
};

/* These return the error of the call or of the op. `*ret_ino` is OpResult.ino.
 */
int bare_session_submit(struct bare_session *session,
                        Gabion__Op *op,
                        uint64_t *ret_ino,
                        struct errmsg *msg);
int bare_session_open(struct bare_session *session, struct errmsg *msg);
int bare_session_close(struct bare_session *session);
