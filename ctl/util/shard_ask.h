/* Questions to nodes and to the leaders of shards, for commands that may take
 * long. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct shard_question {
    uint32_t shard; /* node_ask() does not need it */
    const char *method;
    const ProtobufCMessage *request; /* borrowed, with cluster and shard */
    const ProtobufCMessageDescriptor *reply_type;
};

/* Ask the leader of the shard. After 0 `*ret_reply` has no error, and is to be
 * freed by protobuf_c_message_free_unpacked(). Errors, told in `msg` with the
 * shard's number: -EHOSTUNREACH no leader answers; -ENOMEM; what it says */
MUST_CHECK int shard_ask(struct rpc_client *rpc,
                         const struct cluster_map *map,
                         const struct shard_question *question,
                         ProtobufCMessage **ret_reply,
                         struct errmsg *msg);

/* Ask one node. After 0 `*ret_reply`, which may tell of an error, is to be
 * freed likewise. Errors: those of rpc_client_peer() and rpc_call_sync() */
MUST_CHECK int node_ask(struct rpc_client *rpc,
                        const struct cluster_node *node,
                        const struct shard_question *question,
                        ProtobufCMessage **ret_reply);
