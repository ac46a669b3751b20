/* The other nodes, as Raft talks with them: one ordered stream of frames to
 * each, and those that come from each.
 *
 * A stream begins with an opening (proto/raft.proto), by which the receiver
 * knows the sender and that it is the one meant. Of each sender only the newest
 * stream is heard: once it has been opened nothing of an older one is delivered
 * any more, however late its connection breaks. Raft bears that frames are
 * lost, which they are when a peer is down, silent or slow. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/cluster_map.h"
#include "proto/raft.pb-c.h"

/* A frame has no more messages than fit here, unless it has only one. */
#define RAFT_PEERS_FRAME_SIZE (1u << 20)

struct raft_peers;

struct raft_peers_config {
    uint64_t cluster;
    uint32_t node;             /* this one */
    struct rpc_client *client; /* borrowed; outlives the peers */

    /* A frame has come, checked by raft_frame_unpack(), all of whose messages
     * are from the node that sent it. It is the callback's to free. On a poller
     * thread, one frame at a time: it must only queue. */
    void (*receive)(void *context, Gabion__RaftFrame *frame);
    void *context; /* borrowed, for receive */
};

/* Errors: -ENOMEM; -EAGAIN no thread */
MUST_CHECK int raft_peers_new(const struct raft_peers_config *config,
                              struct raft_peers **ret_peers);

/* Hear the others: serve their streams. Before rpc_server_start().
 * Errors: those of rpc_server_add_stream() */
MUST_CHECK int raft_peers_serve(struct raft_peers *peers,
                                struct rpc_server *server);

/* Connect to the nodes of `map`, borrowed, and to no others. May be called
 * again at any time, from any thread: only what has changed is connected anew,
 * and nothing after raft_peers_stop(). Errors, the other nodes being connected
 * nevertheless: -ENOMEM; -EINVAL an address that is none */
MUST_CHECK int raft_peers_set_map(struct raft_peers *peers,
                                  const struct cluster_map *map);

/* Send messages, borrowed, to a node, in order, in as many frames as it takes;
 * or drop them: the node is not connected, not in the map, or too slow. Any
 * thread; does not block. */
void raft_peers_send(struct raft_peers *peers,
                     uint32_t node,
                     Gabion__RaftMessage *const *messages,
                     size_t n);

/* Whether there is a connection to send to the node by. */
bool raft_peers_is_up(struct raft_peers *peers, uint32_t node);

/* Disconnect. Once it has returned nothing is received any more, and what is
 * sent is dropped. Before or after rpc_server_stop(). */
void raft_peers_stop(struct raft_peers *peers);

/* Stopped, and after rpc_server_stop(). NULL is allowed. */
void raft_peers_free(struct raft_peers *peers);
