/* The calling convention of the typed stubs. For an RPC such as GetAttr, the
 * build generates these in proto/stubs.pb-c.h:
 *
 *   GET_ATTR_REQUEST(.ino = 7)              a request, otherwise with defaults
 *   call_get_attr(route, &request, &reply)  send it, and wait for the reply
 *   CALL_GET_ATTR(route, &reply, .ino = 7)  both in one step
 *
 * A stub returns 0, an error of its route, or the error that the reply reports.
 * On success the caller owns the reply, and after an error the reply is NULL.
 * A caller that does not need the reply passes NULL instead of `&reply`. */
#pragma once

#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_method.h"

/* Where a request goes, and how it is retried. Nodes and commands find their
 * routes in cluster/calls/routes.h, and the client library in meta_client.h. */
struct stub_route {
    /* Set the request's cluster and shard, and make the call. `*ret_reply` is
     * NULL at first, and stays NULL after an error. */
    int (*send)(struct stub_route route,
                const struct rpc_method *method,
                ProtobufCMessage *request,
                ProtobufCMessage **ret_reply);
    void *context;   /* borrowed, for send */
    uint64_t target; /* for send: an inode or a shard */
};

/* A constant string as a field of a request, which no route modifies. */
static inline char *stub_text(const char *text)
{
    return (char *)(uintptr_t)text;
}
