/* The healer's RPCs to nodes: at most one in flight per node, several nodes in
 * parallel. A node that fails is retried with exponential backoff, up to
 * HEAL_BACK_OFF_MAX_MS; a busy node is retried after a short delay. Not
 * thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

constexpr int HEAL_BACK_OFF_MIN_MS = 1000;
constexpr int HEAL_BACK_OFF_MAX_MS = 30000;
constexpr int HEAL_BUSY_MS = 200;
constexpr int HEAL_LAG_MS = 500;

struct heal_nodes;

/* A node of the cluster map. Callers treat the fields as read-only, except
 * those marked as the caller's. */
struct heal_node {
    uint32_t id;
    struct rpc_peer *peer; /* borrowed */
    int64_t retry_ms;      /* in backoff until then; 0: no backoff */
    int64_t back_off_ms;
    bool is_busy;             /* the backoff is a short one: the node is busy */
    struct heal_nodes *nodes; /* borrowed: the owner */
    struct rpc_call call;
    bool is_calling;   /* `call` is in flight */
    int64_t called_ms; /* when it began */
    /* the caller's: how much to restore in one call; 0: unknown. A call that
     * times out reduces it to 1. */
    uint64_t batch_bytes;

    /* Reply callback; `reply` has the requested type. Returns 0, -EBUSY if the
     * node is busy, or another error, which puts the node into backoff. */
    int (*on_reply)(struct heal_node *node, const ProtobufCMessage *reply);
    void *context;      /* borrowed: the caller's, for `answered` */
    size_t n_requested; /* the caller's: number of items in the request */
    uint64_t survey;    /* the caller's: last survey the node replied to */
    /* the caller's: since when the node has had a different map; 0: it has
     * not */
    int64_t stale_map_ms;
};

/* Errors: -ENOMEM */
MUST_CHECK int heal_nodes_new(struct rpc_client *rpc,
                              struct heal_nodes **ret_nodes);
void heal_nodes_free(struct heal_nodes *nodes); /* NULL is allowed */

/* Switch to `map`, keeping the state of known nodes. No call may be in flight.
 * Errors: -ENOMEM; -EINVAL the map contains an invalid address */
MUST_CHECK int heal_nodes_set_map(struct heal_nodes *nodes,
                                  const struct cluster_map *map);

/* The array of all `*ret_n` nodes. Borrowed until the next
 * heal_nodes_set_map(). */
struct heal_node *heal_nodes_all(struct heal_nodes *nodes, size_t *ret_n);

/* The node with this id, or NULL. */
struct heal_node *heal_nodes_find(struct heal_nodes *nodes, uint32_t id);

/* Whether the node can be called now: it has no call in flight and is not in
 * backoff. */
bool heal_node_is_ready(const struct heal_node *node);

/* Whether the node is unavailable: unknown (`node` is NULL), or in backoff
 * after a failure. */
bool heal_node_is_unreachable(const struct heal_node *node);

/* Whether the node is much slower than the others. That is checked again if its
 * call has lasted for HEAL_LAG_MS. */
bool heal_node_is_slow(const struct heal_node *node);

/* Start an RPC to the node, for which heal_node_is_ready() must be true.
 * `method` is a static string. */
void heal_node_call(struct heal_node *node,
                    const struct rpc_method *method,
                    const ProtobufCMessage *request,
                    int64_t timeout_ms);

/* Whether any call is in flight. */
bool heal_nodes_are_calling(const struct heal_nodes *nodes);

/* Wait until a call completes, for at most HEAL_BUSY_MS. */
void heal_nodes_wait(struct heal_nodes *nodes);

/* Cancel all calls in flight; their `answered` callbacks do not run. */
void heal_nodes_cancel(struct heal_nodes *nodes);

/* End the backoff of all nodes, so that they can be called immediately. */
void heal_nodes_reset_backoff(struct heal_nodes *nodes);
