/* The nodes with which this node has a faulty link, as either end sees it.
 *
 * A node reports each faulty path to the node at its other end, which may not
 * notice a fault in that direction. Only nodes may do that, so no client can
 * move a leader. On a sound network nothing is sent. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"

/* A link counts as faulty for this long after the last sign of that, so that
 * leadership does not follow a flapping link. */
constexpr int LINK_VIEW_HOLD_MS = 10000;

struct link_view;

/* `rpc` is borrowed, and `node` is this node's id. Errors: -ENOMEM */
MUST_CHECK int link_view_new(struct rpc_client *rpc,
                             uint64_t cluster,
                             uint32_t node,
                             struct link_view **ret_view);

/* Add its RPCs, which borrow `view`, to those of a server. */
void link_view_bind(struct link_view *view, struct rpc_bindings *bindings);

/* Start and stop sending reports. Errors: -EAGAIN */
MUST_CHECK int link_view_start(struct link_view *view);
void link_view_stop(struct link_view *view);

/* After link_view_stop() and rpc_server_stop(). NULL is allowed. */
void link_view_free(struct link_view *view);

/* Store the ids of the nodes, and return their number. While this node is
 * slow, all its links count as faulty, so that it leads no shard. */
size_t link_view_list(struct link_view *view,
                      uint32_t ret_nodes[PLACEMENT_NODES_MAX]);

/* The result of link_view_list() on some node. */
struct bad_links {
    const uint32_t *nodes; /* borrowed */
    size_t n;
};

bool link_view_has(const struct bad_links *links, uint32_t node);

/* How much its links hinder a replica in leading `shard`; 0: not at all. It is
 * hindered if most of its links are faulty, and more so if its commits depend
 * on a faulty link. */
unsigned link_view_handicap(const struct bad_links *links,
                            const struct cluster_map *map,
                            uint32_t shard);
