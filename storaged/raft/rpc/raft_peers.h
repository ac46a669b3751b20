/* The Raft transport: one ordered stream of frames to each other node, and one
 * from each. In a large cluster, only nodes with replicas of the same shard
 * keep their streams. Others open on demand.
 *
 * A stream begins with an opening message (proto/raft.proto) that identifies
 * the sender and the intended receiver. Only each sender's newest stream is
 * accepted. Once it is open, nothing more from an older stream is delivered,
 * however late that connection breaks. Frames are lost when a peer is down,
 * unresponsive or slow; Raft tolerates that. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "proto/raft.pb-c.h"

/* Maximum size of a frame, unless it holds a single message. */
constexpr unsigned RAFT_PEERS_FRAME_SIZE = 1u << 20;

struct raft_peers;

struct raft_peers_config {
    uint64_t cluster;
    uint32_t node;             /* this node's id */
    struct rpc_client *client; /* borrowed; outlives the peers */

    /* Receives a frame that raft_frame_unpack() has validated and whose
     * messages are all from the sending node. The callback must free the frame.
     * It runs on a poller thread, one frame at a time, and must only
     * enqueue. */
    void (*receive)(void *context, Gabion__RaftFrame *frame);
    void *context; /* borrowed, for receive */
};

/* Errors: -ENOMEM; -EAGAIN no thread could be created */
MUST_CHECK int raft_peers_new(const struct raft_peers_config *config,
                              struct raft_peers **ret_peers);

/* Accept incoming streams on `server`. Call before rpc_server_start().
 * Errors: those of rpc_server_add_stream() */
MUST_CHECK int raft_peers_serve(struct raft_peers *peers,
                                struct rpc_server *server);

/* Connect to the nodes of `map`, which is referenced if the cluster is large.
 * May be called again at any time, from any thread. Only peers that have
 * changed are reconnected, and none after raft_peers_stop(). Errors, after
 * which the other nodes are still connected: -ENOMEM; -EINVAL an address is
 * invalid */
MUST_CHECK int raft_peers_set_map(struct raft_peers *peers,
                                  struct cluster_map *map);

/* Send messages (borrowed) to a node, in order, in as many frames as needed.
 * They are dropped if the node is not connected, not in the map, or too slow.
 * Does not block. Callable from any thread. */
void raft_peers_send(struct raft_peers *peers,
                     uint32_t node,
                     Gabion__RaftMessage *const *messages,
                     size_t n);

/* Begin or cease to drop the messages to a node that has a stream. */
void raft_peers_mute(struct raft_peers *peers, uint32_t node, bool is_muted);

/* Whether the outgoing connection to the node is up. Like sending, this opens
 * it on demand. */
bool raft_peers_is_up(struct raft_peers *peers, uint32_t node);

/* As raft_peers_is_up(), but without connecting. In a large cluster, a node
 * that should be running counts as up until a stream to it has had time to
 * connect. */
bool raft_peers_seems_up(struct raft_peers *peers, uint32_t node);

/* Close the streams that were opened on demand, and have not been needed for a
 * while. Waits briefly. */
void raft_peers_trim(struct raft_peers *peers);

/* Disconnect. After it returns, nothing is received and sent messages are
 * dropped. May be called before or after rpc_server_stop(). */
void raft_peers_stop(struct raft_peers *peers);

/* Call after raft_peers_stop() and rpc_server_stop(). NULL is allowed. */
void raft_peers_free(struct raft_peers *peers);
