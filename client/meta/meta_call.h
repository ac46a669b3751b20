/* Calls to metadata shards, whoever leads them: the ground of meta_client.c,
 * which alone includes this.
 *
 * One call is repeated, unchanged, until the shard's leader has answered:
 *
 *   refused, with a hint ──▶ the leader named, at once the first time
 *   refused, without ──────▶ the next replica, after a pause
 *   unreachable, silent ───▶ the next replica, after a pause once all have been
 *   busy (EAGAIN) ─────────▶ the same one, after a pause
 *
 * Pauses grow from 10 to 200 ms. A replica is given up when it has said nothing
 * to anybody of this mount for a second (longer after each such silence), or
 * when others have found the leader elsewhere. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"

#include "client/meta/shard_routes.h"

/* What calls share: see meta_client_config. */
struct meta_caller {
    struct rpc_client *rpc;      /* borrowed */
    struct shard_routes *routes; /* owned by who fills this in */
    int64_t timeout_ms;
    bool hard;
    bool stopping; /* atomic: no more retries */
    bool (*is_interrupted)(void);
};

struct meta_call {
    uint32_t shard;
    const char *method;              /* static */
    const ProtobufCMessage *request; /* borrowed */
    const ProtobufCMessageDescriptor *reply_type;
    int64_t deadline_ms; /* when to give up, hard or not; 0: as the caller's
                            rules are */
    unsigned attempts;   /* result: how often the request was sent */
};

/* Call until answered. The reply, which is the caller's, says error 0.
 * Errors: see meta_client.h */
MUST_CHECK int meta_call_run(struct meta_caller *caller,
                             struct meta_call *call,
                             ProtobufCMessage **ret_reply);

/* A call that is one of several at the same time. */
struct meta_shot {
    struct meta_call call;      /* its deadline is unused */
    ProtobufCMessage *reply;    /* result, owned: NULL after an error */
    struct shard_target target; /* private */
    struct rpc_call rpc;        /* private */
    int rc;                     /* result */
    bool is_done;               /* private */
};

/* Call several shards at once until all have answered or `deadline_ms` is
 * there, so that one which is silent costs the others nothing. */
void meta_call_scatter(struct meta_caller *caller,
                       struct meta_shot *shots,
                       size_t n,
                       int64_t deadline_ms);
