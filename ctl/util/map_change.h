/* Asking the cluster to change who is part of it. */
#pragma once

#include "common/err.h"
#include "proto/leader_call.h"

/* Make a call to the leader of shard 0, which keeps the cluster map, and wait
 * until all nodes that answer have heard of the change, for seconds at most.
 * What may soon be possible (-EAGAIN) is tried again. The deadline is set here.
 * `*ret_reply`, after 0, is to be freed by
 * protobuf_c_message_free_unpacked(). Errors, told in `msg`: those that the
 * cluster tells, and those of leader_call_run() */
MUST_CHECK int map_change(struct leader_call *call,
                          ProtobufCMessage **ret_reply,
                          struct errmsg *msg);
