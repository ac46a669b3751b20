/* Heartbeats, which keep a session alive and report new orphans to it. A
 * Meta.Heartbeat request has one, and a Meta.NodeHeartbeat
 * request has one for each of several shards. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/rpc/rpc_server.h"
#include "storaged/meta/feed/close_probe.h"
#include "storaged/meta/service/meta_admission.h"
#include "storaged/meta/session/sessions.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"

/* Maximum number of orphans in the reply to one RPC. */
constexpr unsigned META_ORPHANS_MAX = 65536;

/* The replica that a heartbeat is for. All pointers are borrowed. */
struct meta_heartbeat_target {
    struct shard *shard;
    struct sessions *sessions;
    struct meta_admission *admission;
    struct close_probe *closes;
    const struct cluster_view *view; /* may be NULL */
    int64_t expiry_ms;
    bool serves; /* it is the leader, and has loaded the sessions */
};

/* One heartbeat. */
struct meta_heartbeat {
    const struct rpc_request *rpc;           /* borrowed: has `request` */
    const Gabion__HeartbeatRequest *request; /* borrowed */
    size_t orphans_max;
    Gabion__HeartbeatReply reply; /* result: see meta_heartbeat_clear() */
};

/* Process the heartbeat and set its reply, which has the error if there is one.
 * `target` is NULL if the node has no replica of the shard. */
void meta_heartbeat_run(const struct meta_heartbeat_target *target,
                        struct meta_heartbeat *heartbeat);

/* Free what the reply refers to. */
void meta_heartbeat_clear(struct meta_heartbeat *heartbeat);

/* Serve and consume a NodeHeartbeat request. `run` calls meta_heartbeat_run()
 * with the target for the heartbeat's shard. */
void meta_heartbeat_serve_node(struct rpc_request *rpc,
                               void (*run)(void *context,
                                           struct meta_heartbeat *heartbeat),
                               void *context);
