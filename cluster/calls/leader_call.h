/* RPCs to the leader of a metadata shard, or to those of all shards in
 * parallel. A call tries the shard's replicas in turn, following their leader
 * hints, until the leader replies. Most callers use it through routes.h. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "cluster/validate/validate.h"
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

/* The latest call to a shard. */
struct shard_result {
    uint32_t node; /* that was called */
    /* The reply's error; -EHOSTUNREACH no leader has replied; -EACCES;
     * -ECANCELED; -ENOMEM */
    int rc;
    ProtobufCMessage *reply; /* owned; NULL: none */
};

/* Rounds of calls to all shards, for one thread. The leaders that one round has
 * found are tried first in the next.
 *
 * Zero it, set the fields up to `context`, and release it with
 * shard_calls_close(). */
struct shard_calls {
    struct rpc_client *rpc;              /* borrowed */
    const struct cluster_map *map;       /* borrowed */
    bool (*should_abort)(void *context); /* polled; may be NULL */
    void *context;                       /* borrowed, for should_abort */
    struct shard_result results[SHARDS_MAX];
};

struct shard_round {
    const struct rpc_method *method;
    ProtobufCMessage *request; /* borrowed; gets each shard's number */
    int64_t attempt_ms;        /* the timeout of each call */
    /* How long to search for a leader. 0: make one call, to the node of the
     * previous round. */
    int64_t search_ms;

    /* Instead of `request`: return the request for a shard, which is borrowed
     * until the next call, or NULL to skip the shard and keep its result. */
    ProtobufCMessage *(*prepare)(void *context, uint32_t shard);
    void *context; /* borrowed, for prepare */
};

/* Run a round, and update the results. */
void shard_calls_run(struct shard_calls *calls,
                     const struct shard_round *round);

/* Return the first error among the results, other than `ignored`, and describe
 * it in `msg`. */
MUST_CHECK int shard_calls_check(const struct shard_calls *calls,
                                 int ignored,
                                 struct errmsg *msg);

void shard_calls_close(struct shard_calls *calls);
