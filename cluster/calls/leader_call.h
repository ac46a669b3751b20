/* An RPC to the leader of a metadata shard, for callers that make few of them.
 * The call tries the shard's replicas in turn, following their leader hints,
 * until the leader replies. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct leader_call {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    uint32_t shard;
    /* Its reply must have the fields `error`, `detail` and `leader`. */
    const struct rpc_method *method;
    const ProtobufCMessage *request; /* borrowed, with cluster and shard */
    int64_t deadline_ms;             /* clock_mono_ms() */
    int64_t timeout_ms;              /* of each call, if `deadline_ms` is 0 */
    int64_t attempt_ms;              /* the timeout at each node; 0: a second */
    uint32_t first_node;             /* the presumed leader, or 0 */
    uint32_t *replier; /* may be NULL; set to the node that has replied, or 0 */

    /* Called before each attempt; returns true to cancel the call. May be NULL.
     */
    bool (*should_abort)(void *context);
    void *context; /* borrowed, for should_abort */

    /* For to_leader(). All are borrowed, and may be NULL. */
    struct errmsg *msg;
    const char *unreachable_text; /* the message if no leader replies */
    const char *denied_text; /* the message if a node rejects the identity */
};

/* Run the call. On success `*ret_reply` is the leader's reply, which may itself
 * report an error. The caller frees it with protobuf_c_message_free_unpacked().
 *
 * Errors: -EHOSTUNREACH  No leader replied before the deadline.
 *         -EACCES        A node rejected the identity of `rpc`.
 *         -ECANCELED     `should_abort` returned true.
 *         -ENOMEM        Out of memory. */
MUST_CHECK int leader_call_run(const struct leader_call *call,
                               ProtobufCMessage **ret_reply);

/* As leader_call_run(), but also fail with the error that the reply reports.
 * `ret_reply` is set only on success, and may be NULL. */
MUST_CHECK int leader_call_checked(const struct leader_call *call,
                                   ProtobufCMessage **ret_reply);

/* Return the error in `reply`: a positive errno or 0. `*ret_detail` is the
 * error message, or "" if there is none, and is borrowed from the reply. */
int leader_call_error(const ProtobufCMessage *reply, const char **ret_detail);

/* Set the fields `cluster` and `shard`, which the request must have. */
void leader_call_address(ProtobufCMessage *request,
                         const struct cluster_map *map,
                         uint32_t shard);

/* Set the field `cluster`, which the request must have. */
void leader_call_set_cluster(ProtobufCMessage *request, uint64_t cluster);

/* The field `leader` of a reply. */
uint32_t leader_call_hint(const ProtobufCMessage *reply);
