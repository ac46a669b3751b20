/* A call that only tests whether a server replies. Its method does not exist,
 * so servers of every release reject it at once, whatever the caller's role.
 *
 * For the rpc_* modules only. */
#pragma once

#include <stdbool.h>

#include <grpc/grpc.h>

struct rpc_probe;

/* Send a probe, which has no deadline. With `owns_channel` it destroys the
 * channel in the end. The tags of `cq` are of type struct rpc_event. Returns
 * NULL when out of memory. */
struct rpc_probe *rpc_probe_start(grpc_channel *channel,
                                  bool owns_channel,
                                  grpc_completion_queue *cq);

/* Call this on the thread that runs the events of `cq`. Returns 0 if the server
 * has replied. Errors: -EINPROGRESS; -EHOSTUNREACH there is no connection */
int rpc_probe_result(const struct rpc_probe *probe);

/* Cancel and release the probe, from any thread. NULL is allowed. */
void rpc_probe_free(struct rpc_probe *probe);
