/* Client and server of Raft.Room, the RPC with which nodes query each
 * other's fitness to lead: their free space for metadata, their links, and
 * their backlog.
 *
 * Lifecycle: create it, register the method with an rpc_server, make queries,
 * stop the server, free it. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/raft.pb-c.h"
#include "storaged/membership/link_view.h"
#include "storaged/state/space.h"

/* How long to wait for replies. */
constexpr int META_SPACE_QUERY_MS = 500;

struct meta_space;

struct meta_space_config {
    const char *dir;  /* of the databases; borrowed during meta_space_new() */
    uint64_t cluster; /* id */
    uint64_t reserve; /* bytes that space-consuming ops must leave free */
    struct rpc_client *rpc;     /* borrowed */
    struct link_view *links;    /* borrowed */
    struct meta_router *router; /* borrowed */

    /* Return a node's peer, borrowed, or NULL if it is unknown. */
    struct rpc_peer *(*peer)(void *context, uint32_t node);
    void *context; /* borrowed, for peer */
};

/* Errors: -ENOMEM; those of open(2) and fstatvfs(3) */
MUST_CHECK int meta_space_new(const struct meta_space_config *config,
                              struct meta_space **ret_room);
void meta_space_free(struct meta_space *room); /* NULL is allowed */

/* Measure this node's space, and identify its filesystem. Errors: those of
 * space_measure() and space_identity() */
MUST_CHECK int meta_space_measure(struct meta_space *room,
                                  struct space_usage *ret_usage,
                                  uint64_t *ret_filesystem);

/* Add its RPCs, which borrow `room`, to those of a server. */
void meta_space_bind(struct meta_space *room, struct rpc_bindings *bindings);

/* Store the reply of each of the `n` nodes, which the caller frees, or NULL
 * after an error. Queries the nodes in parallel and waits for at most
 * META_SPACE_QUERY_MS. */
void meta_space_query(struct meta_space *room,
                      const uint32_t *nodes,
                      size_t n,
                      Gabion__RoomReply **ret_replies);
