#include "cluster/calls/routes.h"

#include <errno.h>
#include <inttypes.h>

#include "common/clock.h"

static int send_to_leader(struct stub_route route,
                          const struct rpc_method *method,
                          ProtobufCMessage *request,
                          ProtobufCMessage **ret_reply)
{
    struct leader_call call = *(struct leader_call *)route.context;
    ProtobufCMessage *reply = nullptr;
    const char *detail = "";
    int rc;

    call.method = method;
    call.request = request;
    leader_call_address(request, call.map, call.shard);
    rc = leader_call_run(&call, &reply);
    if (rc == 0) {
        rc = -leader_call_error(reply, &detail);
    } else if (rc == -EHOSTUNREACH && call.unreachable_text != nullptr) {
        detail = call.unreachable_text;
    } else if (rc == -EACCES && call.denied_text != nullptr) {
        detail = call.denied_text;
    }
    if (rc != 0) {
        errmsg_set(call.msg, "%s", *detail != '\0' ? detail : err_text(rc));
        protobuf_c_message_free_unpacked(reply, nullptr);
        return rc;
    }
    *ret_reply = reply;
    return 0;
}

struct stub_route to_leader(struct leader_call *call)
{
    return (struct stub_route){ send_to_leader, call, 0 };
}

static int send_to_shard(struct stub_route route,
                         const struct rpc_method *method,
                         ProtobufCMessage *request,
                         ProtobufCMessage **ret_reply)
{
    const struct leader_call *call = route.context;
    struct errmsg why = { "" };
    int rc = send_to_leader(
        TO_LEADER(call->rpc, call->map, .shard = (uint32_t)route.target,
                  .timeout_ms = ROUTE_COMMAND_MS,
                  .unreachable_text = "no leader is reachable", .msg = &why),
        method, request, ret_reply);

    if (rc == -ERR_SLOT_MOVED) {
        errmsg_set(&why, "a move of slots does not finish: see gabion status");
    }
    if (rc != 0) {
        errmsg_set(call->msg, "shard %" PRIu64 ": %s", route.target, why.text);
    }
    return rc;
}

struct stub_route to_shard(struct leader_call *call, uint32_t shard)
{
    return (struct stub_route){ send_to_shard, call, shard };
}

static int send_to_node(struct stub_route route,
                        const struct rpc_method *method,
                        ProtobufCMessage *request,
                        ProtobufCMessage **ret_reply)
{
    struct node_call *to = route.context;
    struct rpc_call call = { .method = method,
                             .lane = RPC_CONTROL,
                             .request = request,
                             .deadline_ms = clock_mono_ms() + to->timeout_ms };
    const char *detail = "";
    struct rpc_peer *peer;
    int rc = rpc_client_node(to->rpc, to->node, to->address, &peer);

    if (to->cluster != 0) {
        leader_call_set_cluster(request, to->cluster);
    }
    if (rc == 0) {
        rc = rpc_call_sync(to->rpc, peer, &call);
    }
    to->has_replied = rc == 0;
    if (rc == 0) {
        rc = -leader_call_error(call.reply, &detail);
    }
    if (rc == 0) {
        *ret_reply = rpc_call_take_reply(&call);
    } else {
        errmsg_set(&to->why, "%s", *detail != '\0' ? detail : err_text(rc));
    }
    rpc_call_clear(&call);
    return rc;
}

struct stub_route to_node(struct node_call *call)
{
    return (struct stub_route){ send_to_node, call, 0 };
}
