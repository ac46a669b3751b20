/* RPCs to the current leader of a metadata shard. Private to meta_client.c and
 * its tests. meta_call.c describes the retries. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"

#include "client/ledger/handover_marks.h"
#include "client/meta/meta_client.h"
#include "client/meta/shard_routes.h"

/* How long to wait for a node that replies to no call. */
constexpr int META_PATIENCE_MS = 1000;

/* State shared by all calls: see meta_client_config. */
struct meta_caller {
    struct rpc_client *rpc REBUILT; /* borrowed */
    /* Owned by the creator of this struct. */
    struct shard_routes *routes REBUILT;
    /* 1 + the fastest call so far; 0: none. */
    _Atomic int64_t fastest_ms REBUILT;
    int64_t timeout_ms REBUILT;
    bool hard REBUILT;
    _Atomic bool stopping REBUILT; /* no more retries */
    _Atomic bool refusing REBUILT; /* see meta_client_refuse_calls() */
    bool (*is_interrupted)(void);
};

struct meta_call {
    uint32_t shard;
    const struct rpc_method *method; /* static */
    const ProtobufCMessage *request; /* borrowed */
    int64_t deadline_ms; /* overrides timeout_ms and hard; 0: use those of the
                            meta_caller */
    unsigned attempts;   /* result: how often the request was sent */
    bool is_held;        /* the leader usually delays its reply */
};

/* Whether an RPC's failure `rc` shows that the target is unresponsive. */
bool meta_call_is_unresponsive(int rc, const struct shard_target *target);

/* Retry the call until the leader replies. On success the caller owns the
 * reply, whose error field is 0. Errors: see meta_client.h */
MUST_CHECK int meta_call_run(struct meta_caller *caller,
                             struct meta_call *call,
                             ProtobufCMessage **ret_reply);

/* One of the concurrent calls of meta_call_scatter(). */
struct meta_scatter_call {
    struct meta_call call;      /* its deadline is unused */
    ProtobufCMessage *reply;    /* result, owned: NULL after an error */
    struct shard_target target; /* private */
    struct rpc_call rpc;        /* private */
    int rc;                     /* result */
    bool is_done;               /* private */
};

/* Begin one attempt at the presumed leader, without waiting for it. */
void meta_call_start(struct meta_caller *caller,
                     struct rpc_queue *queue,
                     struct meta_scatter_call *shot,
                     int64_t deadline_ms);

/* Take the result of the finished RPC, and update the leader cache. Returns
 * whether the target is not the leader, and another can be tried at once. */
bool meta_call_conclude(struct shard_routes *routes,
                        struct meta_scatter_call *shot);

/* Call several shards concurrently, until all have replied or `deadline_ms` is
 * reached. An unresponsive shard does not delay the calls to the others. */
void meta_call_scatter(struct meta_caller *caller,
                       struct meta_scatter_call *shots,
                       size_t n,
                       int64_t deadline_ms);
