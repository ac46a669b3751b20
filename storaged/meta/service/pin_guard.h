/* Keeps the pin of a directory that contains a retained file or a
 * pinned directory, since a rename could then hide a locked version.
 *
 * Those inodes may be in any shard, so the leader reads them before it admits
 * the op. The pin is loose meanwhile: a change that locks a file sets it again,
 * and thus voids the op. So does the guard, unless it finds the pin needless.
 */
#pragma once

#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/state/cluster_view.h"

struct pin_guard;

/* All pointers are borrowed. */
struct pin_guard_config {
    struct rpc_client *rpc;
    const struct cluster_view *view;
    /* Consumes a request that has been checked, on the guard's thread. */
    void (*admit)(void *context, struct rpc_request *rpc);
    void *context;
};

/* Errors: those of thread_pool_new() */
MUST_CHECK int pin_guard_new(const struct pin_guard_config *config,
                             struct pin_guard **ret_guard);

/* Finish the requests in progress, and turn later ones away. */
void pin_guard_stop(struct pin_guard *guard);

/* NULL is allowed. */
void pin_guard_free(struct pin_guard *guard);

/* Consume a Submit request if it ends a pin, and return whether it does. */
bool pin_guard_take(struct pin_guard *guard, struct rpc_request *rpc);
