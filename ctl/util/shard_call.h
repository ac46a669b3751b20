/* RPCs to nodes and to shard leaders, for long-running commands. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"

struct call_spec {
    uint32_t shard; /* node_call() does not need it */
    const struct rpc_method *method;
    const ProtobufCMessage *request; /* borrowed, with cluster and shard */
};

/* Call the leader of the shard. On success `*ret_reply` reports no error, and
 * the caller frees it with protobuf_c_message_free_unpacked().
 *
 * Errors, described in `msg` with the shard's number: -EHOSTUNREACH no leader
 * replies; -ENOMEM; the error in the leader's reply */
MUST_CHECK int shard_call(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const struct call_spec *spec,
                          ProtobufCMessage **ret_reply,
                          struct errmsg *msg);

struct inode_spec {
    uint64_t ino;
    const struct rpc_method *method;
    ProtobufCMessage *request; /* borrowed; gets its cluster and shard */
};

/* Like shard_call(), to the shard of an inode, also if its slot has moved since
 * `map`. It waits until the lease of a dead mount has expired. Errors: also
 * -ETIMEDOUT */
MUST_CHECK int inode_call(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          const struct inode_spec *spec,
                          ProtobufCMessage **ret_reply,
                          struct errmsg *msg);

/* Call one node. On success `*ret_reply` may itself report an error, and the
 * caller frees it with protobuf_c_message_free_unpacked(). Errors: those of
 * rpc_client_node() and rpc_call_sync() */
MUST_CHECK int node_call(struct rpc_client *rpc,
                         const struct cluster_node *node,
                         const struct call_spec *spec,
                         ProtobufCMessage **ret_reply);
