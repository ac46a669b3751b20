/* Client internals, private to the rpc_* modules. */
#pragma once

#include <stdbool.h>

#include "common/rpc/rpc_client.h"

/* Return the `polls` argument of rpc_client_new(). True means that no other
 * thread in this process is guaranteed to poll. */
bool rpc_client_polls(const struct rpc_client *client);

/* Between these two calls the calling thread polls on behalf of all threads. */
void rpc_client_begin_wait(struct rpc_client *client);
void rpc_client_end_wait(struct rpc_client *client);

/* Count the client's queues. */
void rpc_client_add_queue(struct rpc_client *client);
void rpc_client_remove_queue(struct rpc_client *client);

/* Record a completed call of the method `name`; `rc` is 0 or its error. */
void rpc_client_count(struct rpc_client *client,
                      const char *name,
                      int rc,
                      int64_t duration_ns);
