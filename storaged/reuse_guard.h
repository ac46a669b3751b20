/* Keeps confined clients from reading the blocks of another generation of their
 * volume's number (docs/design/access-control.md).
 *
 * An object id names a realm, but no generation. The shards record objects of
 * only the current one. So in a realm whose number has been reused, a block
 * that another client has written counts as absent unless a shard records its
 * object.
 *
 * Thread-safe. */
#pragma once

#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"

struct map_tracker;
struct reuse_guard;

/* Start a guard, and wrap the handler of GetBlock, which `bindings` must have.
 * `maps` and `rpc` are borrowed. A request fails with EAGAIN if its shard does
 * not reply, or if too many wait. Errors: -ENOMEM, -EAGAIN */
MUST_CHECK int reuse_guard_new(struct map_tracker *maps,
                               struct rpc_client *rpc,
                               struct rpc_bindings *bindings,
                               struct reuse_guard **ret_guard);

/* Refuse the requests that wait for a shard, now or later. */
void reuse_guard_stop(struct reuse_guard *guard);

/* The server must have stopped. NULL is allowed. */
void reuse_guard_free(struct reuse_guard *guard);
