#include "cluster/calls/routes.h"

#include <errno.h>
#include <inttypes.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/meta/ino.h"
#include "common/clock.h"
#include "common/thread/backoff.h"

#define MAP_POLL_MS 50
#define PROBE_MS    1000

/* Longer than the session of a dead mount lasts. */
#define LEASE_MS 30000

static int send_to_leader(struct stub_route route,
                          const struct rpc_method *method,
                          ProtobufCMessage *request,
                          ProtobufCMessage **ret_reply)
{
    struct leader_call call = *(struct leader_call *)route.context;
    ProtobufCMessage *reply = NULL;
    const char *detail = "";
    int rc;

    call.method = method;
    call.request = request;
    if (call.deadline_ms == 0) {
        call.deadline_ms = clock_mono_ms() + call.timeout_ms;
    }
    leader_call_address(request, call.map, call.shard);
    rc = leader_call_run(&call, &reply);
    if (rc == 0) {
        rc = -leader_call_error(reply, &detail);
    }
    if (rc != 0) {
        errmsg_set(call.msg, "%s", *detail != '\0' ? detail : err_text(rc));
        protobuf_c_message_free_unpacked(reply, NULL);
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
    uint32_t replier = 0;
    int rc = send_to_leader(TO_LEADER(call->rpc, call->map,
                                      .shard = (uint32_t)route.target,
                                      .timeout_ms = ROUTE_COMMAND_MS,
                                      .replier = &replier, .msg = &why),
                            method, request, ret_reply);

    if (rc == -EHOSTUNREACH && replier == 0) {
        errmsg_set(&why, "no leader is reachable");
    } else if (rc == -ERR_SLOT_MOVED) {
        errmsg_set(&why, "slots have just moved: run the command again");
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

/* Whether the shard replies to a read that no lease can block. */
static bool has_leader(const struct leader_call *call, uint32_t shard)
{
    uint32_t replier = 0;
    int rc = CALL_LIST_SNAPSHOTS(TO_LEADER(call->rpc, call->map, .shard = shard,
                                           .timeout_ms = PROBE_MS,
                                           .replier = &replier),
                                 NULL, .after = INT64_MAX);

    return rc == 0 || replier != 0;
}

static int send_to_inode(struct stub_route route,
                         const struct rpc_method *method,
                         ProtobufCMessage *request,
                         ProtobufCMessage **ret_reply)
{
    struct leader_call call = *(struct leader_call *)route.context;
    struct backoff backoff =
        backoff_until(clock_mono_ms() + LEASE_MS, MAP_POLL_MS);
    const struct cluster_query query = { .nodes = call.map->nodes,
                                         .n_seeds = call.map->n_nodes,
                                         .cluster = call.map->id,
                                         .deadline_ms = backoff.deadline_ms };
    struct cluster_map *newer = NULL;

    for (;;) {
        uint32_t shard = call.map->slot_shard[ino_slot(route.target)];
        int rc =
            send_to_shard(to_shard(&call, shard), method, request, ret_reply);

        if (rc == -EHOSTUNREACH && has_leader(&call, shard)) {
            errmsg_set(call.msg,
                       "a mount does not return its lease: see gabion mounts");
            rc = -ETIMEDOUT;
        }
        cluster_map_unref(newer);
        if ((rc != -ERR_SLOT_MOVED && rc != -ETIMEDOUT) ||
            backoff_wait(&backoff) != 0) {
            return rc;
        }
        rc = cluster_client_get_map(call.rpc, &query, &newer, call.msg);
        if (rc != 0) {
            return rc;
        }
        call.map = newer;
    }
}

struct stub_route to_inode(struct leader_call *call, uint64_t ino)
{
    return (struct stub_route){ send_to_inode, call, ino };
}

static int send_to_node(struct stub_route route,
                        const struct rpc_method *method,
                        ProtobufCMessage *request,
                        ProtobufCMessage **ret_reply)
{
    const struct node_call *to = route.context;
    struct rpc_call call = { .method = method,
                             .lane = RPC_CONTROL,
                             .request = request,
                             .deadline_ms = clock_mono_ms() + to->timeout_ms };
    struct rpc_peer *peer;
    int rc = rpc_client_node(to->rpc, to->node, to->address, &peer);

    if (rc != 0) {
        return rc;
    }
    if (to->cluster != 0) {
        leader_call_set_cluster(request, to->cluster);
    }
    rc = rpc_call_sync(to->rpc, peer, &call);
    if (rc == 0) {
        rc = -leader_call_error(call.reply, NULL);
    }
    *ret_reply = rc == 0 ? rpc_call_take_reply(&call) : NULL;
    rpc_call_clear(&call);
    return rc;
}

struct stub_route to_node(struct node_call *call)
{
    return (struct stub_route){ send_to_node, call, 0 };
}
