/* Delays the calls of rate-limited clients.
 *
 *   call ──▶ within the limits ──▶ served immediately
 *        ──▶ slightly over ──────▶ held, then served
 *        ──▶ far over ───────────▶ rejected with EAGAIN; the client retries
 *
 * Only calls over the limits wait, and they delay no others: no thread blocks,
 * and the number of held calls is bounded to leave room for other clients.
 * Thread-safe. */
#pragma once

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_server.h"

/* Maximum time that a call is held. A mount tries another shard leader after
 * one second, and reads from other nodes when a block takes half a second.
 * Writes are held longer, because a rejected write would go to another node and
 * the cluster would later have to move the block to its assigned node. A
 * rate-limited mount waits ten seconds for a node that lags behind the
 * others. */
constexpr int THROTTLE_MS = 400;
constexpr int THROTTLE_WRITE_MS = 8000;

/* Maximum number of held calls, per client and in total. The server accepts 256
 * concurrent calls per method. */
constexpr unsigned THROTTLE_CLIENT_MAX = 64;
constexpr unsigned THROTTLE_HELD_MAX = 192;

struct throttle;

/* Errors: -ENOMEM */
MUST_CHECK int throttle_new(struct throttle **ret_throttle);

/* Errors: -EAGAIN no thread could be created */
MUST_CHECK int throttle_start(struct throttle *throttle);

/* Serve all held calls. Later calls are not delayed. */
void throttle_stop(struct throttle *throttle);

/* The throttle must be stopped or never started. NULL is allowed. */
void throttle_free(struct throttle *throttle);

/* A call and its handler. */
struct throttle_call {
    uint64_t client; /* id */
    struct cluster_limits limits;
    uint32_t k; /* data blocks of a stripe */
    struct rpc_request *request;
    rpc_handler *handler;
    void *context; /* borrowed, for the handler */
};

/* Pass the call to its handler once the limits allow it. Takes ownership of the
 * request. */
void throttle_submit(struct throttle *throttle,
                     const struct throttle_call *call);
