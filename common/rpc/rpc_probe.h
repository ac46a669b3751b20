/* A call without a request message, which timers make. One of RPC_PROBE_METHOD
 * tests whether a server replies. That method does not exist, so servers of
 * every release reject it at once, whatever the caller's role.
 *
 * For the rpc_* modules only. */
#pragma once

#include <grpc/grpc.h>

#include "common/rpc/grpc/rpc_dialer.h"
#include "common/rpc/rpc_caller.h"

struct rpc_probe;

/* Send a probe, which has no deadline. It takes over `own`, which is the
 * channel's dialer or NULL. The tags of `cq` are of type struct rpc_event.
 * Returns NULL when out of memory. */
struct rpc_probe *rpc_probe_start(grpc_channel *channel,
                                  struct rpc_dialer *own,
                                  grpc_completion_queue *cq,
                                  const char *method);

/* Call this on the thread that runs the events of `cq`. Returns 0 if the server
 * has replied. Errors: -EINPROGRESS; -EHOSTUNREACH there is no connection */
int rpc_probe_result(const struct rpc_probe *probe);

struct rpc_probe_reply {
    grpc_status_code status;
    /* These are set only if the status is OK. */
    size_t size; /* of the message; 0: there is none */
    char peer[RPC_CALLER_ADDRESS_SIZE];
};

/* Call this once the probe has a result. The reply's message is copied to
 * `ret_message` if it has exactly `size` bytes. */
void rpc_probe_get_reply(const struct rpc_probe *probe,
                         void *ret_message,
                         size_t size,
                         struct rpc_probe_reply *ret_reply);

/* Cancel and release the probe, from any thread. NULL is allowed. */
void rpc_probe_free(struct rpc_probe *probe);
