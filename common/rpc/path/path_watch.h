/* A client's view of its network paths to the nodes of a cluster
 * (docs/design/network-faults.md).
 *
 * A slow or failed call has its path examined. While a path is faulty, its peer
 * counts as down for rpc_peer_is_up(), so that callers with a choice avoid it.
 * The remaining calls go through another node, if one has a sound path.
 * A node whose disk or link is slow counts as down too, but needs no relay.
 *
 * Thread-safe. Until path_watch_set_nodes(), no path is watched. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/err.h"
#include "common/rpc/path/path_fault.h"
#include "common/rpc/rpc_client.h"

/* All nodes of a large cluster. */
struct path_directory {
    /* Return the node's address, borrowed, or NULL if there is no such node. */
    const char *(*find)(void *context, uint32_t node);
    void (*release)(void *context);
    void *context; /* owned */
};

struct path_nodes {
    uint64_t version;
    struct rpc_peer *const *peers; /* borrowed: these are always watched */
    size_t n_peers;
    /* The calling node, which also examines `peers` in turn without a cause. 0:
     * the caller is no node. */
    uint32_t self;
    /* These are watched only while there is a cause. Zeroed: there are none. */
    struct path_directory others;
    int64_t idle_ms; /* after which unused connections close; 0: never */
};

/* Watch exactly these nodes, unless an earlier call had at least this version.
 * `nodes->others` is always taken over. The watch ends with the client. Errors:
 * -ENOMEM */
MUST_CHECK int path_watch_set_nodes(struct rpc_client *client,
                                    const struct path_nodes *nodes);

/* One faulty path. */
struct path_report {
    uint32_t node;
    enum path_fault fault;
    uint32_t loss_percent; /* of round trips, with PATH_LOSS */
    uint32_t relay;        /* the node that forwards the calls; 0: none */
    uint32_t age_ms;       /* since the last examination began */
    bool is_certain;       /* false: the node may simply be down */
};

/* Store up to `n_max` faulty paths, the certain ones first. Returns their
 * number. */
size_t path_watch_list(struct rpc_client *client,
                       struct path_report *ret_reports,
                       size_t n_max);

/* Whether the path to `node` is faulty, but another node gets its replies. */
bool path_watch_is_reached_by_others(struct rpc_client *client, uint32_t node);

/* Whether calls to `node` go through a relay. If calls have begun to fail, this
 * waits for the verdict, but not beyond `until_ms`. */
bool path_watch_await_relay(struct rpc_client *client,
                            uint32_t node,
                            int64_t until_ms);

/* Return the peer of a node, borrowed, or NULL if it is unknown. One of the
 * directory is then watched for a while. */
struct rpc_peer *path_watch_find(struct rpc_client *client,
                                 uint32_t node,
                                 bool *ret_is_sound);

/* Have the path to `node` examined soon, in both directions. */
void path_watch_suspect(struct rpc_client *client, uint32_t node);

/* Whether `node` is slow. With `is_lagging`, a call to it takes longer than
 * those to other nodes, so it is queried soon. */
bool path_watch_is_slow(struct rpc_client *client,
                        uint32_t node,
                        bool is_lagging);

/* Whether the path to `node` is faulty, but calls still arrive: it only loses
 * packets, or there is a relay. */
bool path_watch_is_hampered(struct rpc_client *client, uint32_t node);

/* The shortest round trip to `node` that any examination has seen. If there was
 * none, this returns 0 and prompts one. */
uint32_t path_watch_distance_us(struct rpc_client *client, uint32_t node);

/* What a node's callers and its own measurements exchange. */
struct own_pace {
    _Atomic bool is_slow;      /* set by the node */
    _Atomic bool is_suspected; /* set for a caller, and cleared by the node */
};

/* That of the node that owns `client`, borrowed. NULL when out of memory. */
struct own_pace *path_watch_own_pace(struct rpc_client *client);

/* Store the ids of up to `n_max` watched nodes. Returns their number. */
size_t path_watch_nodes(struct rpc_client *client,
                        uint32_t *ret_nodes,
                        size_t n_max);

/* Write the metrics to `page` (common/metrics.h). */
void path_watch_write_metrics(struct rpc_client *client, FILE *page);
