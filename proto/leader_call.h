/* A call of a metadata shard's leader, for those who make few of them: it goes
 * to the replicas of the shard one after the other, or where one of them says
 * that the leader is, until the leader answers. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/cluster_map.h"

struct leader_call {
    struct rpc_client *rpc;        /* borrowed */
    const struct cluster_map *map; /* borrowed */
    uint32_t shard;
    const char *method;
    const ProtobufCMessage *request; /* borrowed, with cluster and shard */
    const ProtobufCMessageDescriptor *reply_type; /* error, detail, leader */
    int64_t deadline_ms;                          /* clock_mono_ms() */

    /* Asked before each attempt, which takes a second at most: whether to give
     * up. May be NULL. */
    bool (*is_over)(void *context);
    void *context; /* borrowed, for is_over */
};

/* `*ret_reply`, after 0, is the leader's answer, whatever error it tells; to be
 * freed by protobuf_c_message_free_unpacked(). Errors: -EHOSTUNREACH no leader
 * has answered in time; -EACCES a node refuses the identity of `rpc`;
 * -ECANCELED it is over; -ENOMEM */
MUST_CHECK int leader_call_run(const struct leader_call *call,
                               ProtobufCMessage **ret_reply);

/* The error of a reply, a positive errno or 0, and its words; "" if there are
 * none. Borrowed from the reply. */
int leader_call_error(const ProtobufCMessage *reply, const char **ret_detail);
