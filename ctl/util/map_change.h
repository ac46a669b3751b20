/* Requesting changes of the cluster map. */
#pragma once

#include "common/err.h"
#include "proto/leader_call.h"

/* Call the leader of shard 0, which stores the cluster map, and wait a few
 * seconds at most until all reachable nodes have the new map. Retries after
 * -EAGAIN. This function sets the call's deadline. On success the caller frees
 * `*ret_reply` with protobuf_c_message_free_unpacked().
 *
 * Errors, described in `msg`: those that the cluster returns, and those of
 * leader_call_run() */
MUST_CHECK int map_change(struct leader_call *call,
                          ProtobufCMessage **ret_reply,
                          struct errmsg *msg);
