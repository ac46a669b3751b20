#include "cluster/calls/leader_call.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "cluster/calls/leader_search.h"
#include "common/clock.h"
#include "common/thread/backoff.h"

#define ATTEMPT_MS 1000
#define PAUSE_MS   50

/* The offset of the field `name` in a message. The field must exist. */
static size_t offset_of(const ProtobufCMessage *message, const char *name)
{
    const ProtobufCFieldDescriptor *found =
        protobuf_c_message_descriptor_get_field_by_name(message->descriptor,
                                                        name);

    assert(found != NULL);
    return found->offset;
}

static const void *field(const ProtobufCMessage *message, const char *name)
{
    return (const char *)message + offset_of(message, name);
}

void leader_call_set_cluster(ProtobufCMessage *request, uint64_t cluster)
{
    memcpy((char *)request + offset_of(request, "cluster"), &cluster,
           sizeof cluster);
}

void leader_call_address(ProtobufCMessage *request,
                         const struct cluster_map *map,
                         uint32_t shard)
{
    leader_call_set_cluster(request, map->id);
    memcpy((char *)request + offset_of(request, "shard"), &shard, sizeof shard);
}

uint32_t leader_call_hint(const ProtobufCMessage *reply)
{
    return *(const uint32_t *)field(reply, "leader");
}

int leader_call_error(const ProtobufCMessage *reply, const char **ret_detail)
{
    int32_t error = *(const int32_t *)field(reply, "error");

    if (ret_detail != NULL) {
        *ret_detail = *(char *const *)field(reply, "detail");
    }
    return error >= 0 && error < 4096 ? error : EPROTO;
}

/* Call one node. Errors: -EREMCHG it is not the leader, and `*ret_leader` is
 * its leader hint or 0; those of rpc_call_sync() */
static int ask(const struct leader_call *call,
               uint32_t node,
               uint32_t *ret_leader,
               ProtobufCMessage **ret_reply)
{
    const struct cluster_node *found = cluster_map_node(call->map, node);
    struct rpc_call rpc = {
        .method = call->method,
        .lane = RPC_CONTROL,
        .request = call->request,
        .deadline_ms = clock_mono_ms() +
                       (call->attempt_ms != 0 ? call->attempt_ms : ATTEMPT_MS)
    };
    struct rpc_peer *peer;
    int rc = found != NULL
                 ? rpc_client_node(call->rpc, found->id, found->address, &peer)
                 : -EHOSTUNREACH;

    *ret_leader = 0;
    if (rc == 0) {
        if (rpc.deadline_ms > call->deadline_ms) {
            rpc.deadline_ms = call->deadline_ms;
        }
        rc = rpc_call_sync(call->rpc, peer, &rpc);
        if (rc == 0 && leader_call_error(rpc.reply, NULL) == EREMCHG) {
            *ret_leader = leader_call_hint(rpc.reply);
            rc = -EREMCHG;
        }
        if (rc == 0) {
            *ret_reply = rpc_call_take_reply(&rpc);
        }
        rpc_call_clear(&rpc);
    }
    return rc;
}

int leader_call_run(const struct leader_call *call,
                    ProtobufCMessage **ret_reply)
{
    struct backoff backoff = backoff_until(call->deadline_ms, PAUSE_MS);
    const struct cluster_shard *shard = &call->map->shards[call->shard];
    struct leader_search search = { .node = call->first_node };

    while (clock_mono_ms() < call->deadline_ms) {
        uint32_t node = leader_search_node(&search, shard);
        uint32_t leader;
        int rc;

        if (call->should_abort != NULL && call->should_abort(call->context)) {
            return -ECANCELED;
        }
        rc = ask(call, node, &leader, ret_reply);
        if (call->replier != NULL) {
            *call->replier = rc == 0 ? node : 0;
        }
        if (rc == 0 || rc == -ENOMEM || rc == -EACCES) {
            return rc;
        }
        if (!leader_search_advance(&search, shard, leader) &&
            backoff_wait(&backoff) != 0) {
            break;
        }
    }
    return -EHOSTUNREACH;
}

int leader_call_checked(const struct leader_call *call,
                        ProtobufCMessage **ret_reply)
{
    ProtobufCMessage *reply = NULL;
    int rc = leader_call_run(call, &reply);

    rc = rc != 0 ? rc : -leader_call_error(reply, NULL);
    if (rc == 0 && ret_reply != NULL) {
        *ret_reply = reply;
    } else {
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return rc;
}
