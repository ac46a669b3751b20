/* Part of the image: the fault of mishaps_mute(). */
#include "common/rpc/rpc_server.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/service/meta_service.h"
#include "storaged/meta/shard/meta_reply.h"
#include "tests/sim/cluster/classes/mishaps.h"
#include "tests/sim/cluster/os/replace.h"

REPLACE(meta_service_serve);
typeof(meta_service_serve) real_serve __asm__("__real_meta_service_serve");

void sim_meta_service_serve(struct meta_service *service,
                            struct rpc_request *rpc)
{
    const struct rpc_method *method = rpc_request_method(rpc);
    bool is_for_move = method == &rpc_meta_txn || method == &rpc_meta_get_attr;

    if ((is_for_move || method == &rpc_meta_make_room) &&
        mishaps_is_mute(meta_request_shard(rpc), is_for_move)) {
        meta_reply_not_leader(rpc, 0);
    } else {
        real_serve(service, rpc);
    }
}
