/* Looking up a host name with the system's resolver, without blocking.
 *
 * Each look-up has a thread of its own, so that a name which needs an
 * unresponsive DNS server delays neither other names nor the program's exit.
 * For the rpc_* modules only. */
#pragma once

#include "common/err.h"

/* Buffer size for the result. Addresses that do not fit are left out. */
constexpr int RPC_LOOKUP_TARGET_SIZE = 512;

struct rpc_lookup;

/* Called on the look-up's thread when the result is ready, and never after
 * rpc_lookup_free(). It must not wait for a caller of this module. */
typedef void rpc_lookup_cb(void *context);

/* Start to resolve `address` ("name:port"). Errors: -ENOMEM; -EAGAIN no thread
 */
MUST_CHECK int rpc_lookup_start(const char *address,
                                rpc_lookup_cb *done,
                                void *context,
                                struct rpc_lookup **ret_lookup);

/* Get the name's addresses as a numeric gRPC target. After an error
 * `ret_target` is unchanged.
 * Errors: -EINPROGRESS no result yet; -EHOSTUNREACH the look-up has failed */
MUST_CHECK int rpc_lookup_result(struct rpc_lookup *lookup,
                                 char ret_target[RPC_LOOKUP_TARGET_SIZE]);

/* Does not wait for a look-up in progress. NULL is allowed. */
void rpc_lookup_free(struct rpc_lookup *lookup);
