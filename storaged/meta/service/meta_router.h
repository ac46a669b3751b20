/* The metadata services of a node behind one port: requests name their shard
 * and go to its service. A shard that has no replica here is answered for with
 * EREMCHG. Thread-safe. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/service/meta_service.h"

#define META_SHARDS_MAX 64u

struct meta_router;

/* Errors: -ENOMEM */
MUST_CHECK int meta_router_new(uint64_t cluster,
                               struct meta_router **ret_router);
void meta_router_free(struct meta_router *router); /* NULL is allowed */

/* Requests for the shard go to `service`, borrowed, from now on; NULL: to
 * nobody, and no request is being handed to the former service any more. */
void meta_router_set(struct meta_router *router,
                     uint32_t shard,
                     struct meta_service *service);

/* Call `visit` for each service there is, which stays meanwhile. */
void meta_router_visit(struct meta_router *router,
                       void (*visit)(void *context,
                                     struct meta_service *service),
                       void *context);

/* The methods, for rpc_server_new(); borrowed. */
const struct rpc_method *meta_router_methods(struct meta_router *router,
                                             size_t *ret_n);
