#include "storaged/meta/service/meta_router.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#include "proto/services.pb-c.h"
#include "storaged/meta/service/meta_heartbeat.h"
#include "storaged/meta/shard/meta_reply.h"

struct meta_router {
    uint64_t cluster;
    meta_router_hint *hint;
    void *context;         /* borrowed, for `hint` */
    pthread_rwlock_t lock; /* guards services; held while one is handed a
                              request, which takes microseconds */
    struct meta_service *services[META_SHARDS_MAX]; /* borrowed, or NULL */
};

static void handle(struct rpc_request *rpc, void *context)
{
    struct meta_router *router = context;
    uint32_t shard;
    struct meta_service *service;

    if (!meta_request_is_for(rpc, router->cluster)) {
        return;
    }
    shard = meta_request_shard(rpc);
    (void)pthread_rwlock_rdlock(&router->lock);
    service = shard < META_SHARDS_MAX ? router->services[shard] : nullptr;
    if (service != nullptr) {
        meta_service_serve(service, rpc);
    }
    (void)pthread_rwlock_unlock(&router->lock);
    if (service == nullptr) {
        meta_reply_not_leader(rpc, router->hint(router->context, shard));
    }
}

static void route_heartbeat(void *context, struct meta_heartbeat *heartbeat)
{
    struct meta_router *router = context;
    uint32_t shard = heartbeat->request->shard;

    (void)pthread_rwlock_rdlock(&router->lock);
    if (shard < META_SHARDS_MAX && router->services[shard] != nullptr) {
        meta_service_heartbeat(router->services[shard], heartbeat);
    } else {
        meta_heartbeat_run(nullptr, heartbeat);
        heartbeat->reply.leader = router->hint(router->context, shard);
    }
    (void)pthread_rwlock_unlock(&router->lock);
}

static void handle_node_heartbeat(struct rpc_request *rpc, void *context)
{
    struct meta_router *router = context;

    if (meta_request_is_for(rpc, router->cluster)) {
        meta_heartbeat_serve_node(rpc, route_heartbeat, router);
    }
}

int meta_router_new(uint64_t cluster,
                    meta_router_hint *hint,
                    void *context,
                    struct meta_router **ret_router)
{
    struct meta_router *router = calloc(1, sizeof *router);

    if (router == nullptr) {
        return -ENOMEM;
    }
    router->cluster = cluster;
    router->hint = hint;
    router->context = context;
    (void)pthread_rwlock_init(&router->lock, nullptr);
    *ret_router = router;
    return 0;
}

void meta_router_free(struct meta_router *router)
{
    if (router == nullptr) {
        return;
    }
    (void)pthread_rwlock_destroy(&router->lock);
    free(router);
}

void meta_router_set(struct meta_router *router,
                     uint32_t shard,
                     struct meta_service *service)
{
    (void)pthread_rwlock_wrlock(&router->lock);
    router->services[shard] = service;
    (void)pthread_rwlock_unlock(&router->lock);
}

void meta_router_visit(struct meta_router *router,
                       void (*visit)(void *context,
                                     struct meta_service *service),
                       void *context)
{
    (void)pthread_rwlock_rdlock(&router->lock);
    for (size_t i = 0; i < META_SHARDS_MAX; i++) {
        if (router->services[i] != nullptr) {
            visit(context, router->services[i]);
        }
    }
    (void)pthread_rwlock_unlock(&router->lock);
}

void meta_router_bind(struct meta_router *router, struct rpc_bindings *bindings)
{
#define ROUTE(name, handler, context) \
    rpc_bind(bindings, &(name), handle, context);
    RPCS_OF_META_READS(ROUTE, router)
    RPCS_OF_META_METHODS(ROUTE, router)
    RPCS_OF_USAGE_SERVICE(ROUTE, router)
    RPCS_OF_PLANNER(ROUTE, router)
#undef ROUTE
    RPC_BIND_ALL(bindings, RPCS_OF_META_ROUTER, router);
}
