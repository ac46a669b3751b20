/* Has the calls of clients that have limits wait for their turn.
 *
 *     call ──▶ within the limits ──▶ served at once
 *          ──▶ beyond, by a little ─▶ held, then served
 *          ──▶ beyond that ─────────▶ refused with EAGAIN: come again
 *
 * Only what is beyond the limits waits, and nobody waits for it: no thread
 * blocks, and no more calls are held than leave room for those of others.
 * Thread-safe. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "proto/cluster_map.h"

/* The longest that a call is held. Mounts look for another leader of a shard
 * after a second, and read around a node that takes half a second for a block.
 * Writes have more time: refused, they would go to other nodes, and the cluster
 * had to move them home. Mounts that have limits wait for ten seconds for a
 * node that is behind the others. */
#define THROTTLE_MS       400
#define THROTTLE_WRITE_MS 8000

/* Calls that are held: of one client, and of all. The server takes 256 of each
 * method at a time. */
#define THROTTLE_CLIENT_MAX 64u
#define THROTTLE_HELD_MAX   192u

struct throttle;

/* Errors: -ENOMEM */
MUST_CHECK int throttle_new(struct throttle **ret_throttle);

/* Errors: -EAGAIN no more threads */
MUST_CHECK int throttle_start(struct throttle *throttle);

/* Serve what is held; later calls do not wait. */
void throttle_stop(struct throttle *throttle);

/* Stopped or never started. NULL is allowed. */
void throttle_free(struct throttle *throttle);

/* A call, and what serves it. */
struct throttle_call {
    uint64_t client; /* id */
    struct cluster_limits limits;
    uint32_t k; /* data blocks of a stripe */
    struct rpc_request *request;
    rpc_handler *handler;
    void *context; /* borrowed, for the handler */
};

/* Have the call served when it is its turn; consumes the request. */
void throttle_pass(struct throttle *throttle, const struct throttle_call *call);
