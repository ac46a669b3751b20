#include "storaged/feature_service.h"

#include <errno.h>

#include "common/feature.h"
#include "proto/cluster.pb-c.h"
#include "proto/services.pb-c.h"

/* The superblock is written once per level, so the poller may wait for it. */
static void handle_feature_level(struct rpc_request *rpc, void *context)
{
    const Gabion__FeatureLevelRequest *request =
        (const Gabion__FeatureLevelRequest *)rpc_request_message(rpc);
    const struct feature_service *service = context;
    Gabion__FeatureLevelReply reply;

    gabion__feature_level_reply__init(&reply);
    reply.error =
        request->cluster != service->cluster
            ? ESTALE
            : -superblock_require_level(service->superblock, request->require);
    reply.supported = FEATURE_LEVEL_MAX;
    reply.incarnation = superblock_incarnation(service->superblock);
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

void feature_service_bind(struct feature_service *service,
                          struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_FEATURE_SERVICE, service);
}
