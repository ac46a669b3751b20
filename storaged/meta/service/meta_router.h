/* Routes the metadata requests that arrive on a node's port to the service of
 * the shard that they name. A request for a shard without a local replica fails
 * with EREMCHG. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/validate/validate.h"
#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/service/meta_service.h"

constexpr unsigned META_SHARDS_MAX = SHARDS_MAX;

struct meta_router;

/* The presumed leader of a shard that has no service here, or 0. */
typedef uint32_t meta_router_hint(void *context, uint32_t shard);

/* `context` is borrowed. Errors: -ENOMEM */
MUST_CHECK int meta_router_new(uint64_t cluster,
                               meta_router_hint *hint,
                               void *context,
                               struct meta_router **ret_router);
void meta_router_free(struct meta_router *router); /* NULL is allowed */

/* Route the shard's requests to `service`, which is borrowed. NULL removes the
 * route; on return no request is still being dispatched to the former
 * service. */
void meta_router_set(struct meta_router *router,
                     uint32_t shard,
                     struct meta_service *service);

/* Call `visit` for each registered service, which cannot be removed during the
 * callback. */
void meta_router_visit(struct meta_router *router,
                       void (*visit)(void *context,
                                     struct meta_service *service),
                       void *context);

/* Add its RPCs, which borrow `router`, to those of a server. */
void meta_router_bind(struct meta_router *router,
                      struct rpc_bindings *bindings);
