#include "ctl/util/map_change.h"

#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "common/clock.h"
#include "proto/cluster_client.h"

#define CALL_MS  15000
#define PAUSE_MS 200 /* before it is tried again */

/* For each node: to say what it knows, and to hear of a new map. */
#define ANSWER_MS 500
#define NEWS_MS   2000

/* The version of the map that a node has, after `wait_ms` at most if it is none
 * after `known`; 0: it does not answer. */
static uint64_t ask_version(struct rpc_client *rpc,
                            const struct cluster_node *node,
                            uint64_t known,
                            uint32_t wait_ms)
{
    Gabion__GetMapRequest request = GABION__GET_MAP_REQUEST__INIT;
    struct rpc_call call = { .method = "/gabion.Cluster/GetMap",
                             .lane = RPC_CONTROL,
                             .request = &request.base,
                             .reply_type = &gabion__get_map_reply__descriptor,
                             .deadline_ms =
                                 clock_mono_ms() + wait_ms + ANSWER_MS };
    struct rpc_peer *peer;
    uint64_t version = 0;

    if (rpc_client_peer(rpc, node->address, &peer) != 0) {
        return 0;
    }
    request.protocol = CLUSTER_PROTOCOL;
    request.known = known;
    request.wait_ms = wait_ms;
    if (rpc_call_sync(rpc, peer, &call) == 0) {
        const Gabion__GetMapReply *reply =
            (const Gabion__GetMapReply *)call.reply;

        version = reply->map != NULL ? reply->map->version : known;
    }
    rpc_call_clear(&call);
    return version;
}

/* The leader of shard 0 has the new map before it answers, the others some
 * moments later. Whoever comes next may ask any of them, and must find what was
 * changed. */
static void await_nodes(struct rpc_client *rpc, const struct cluster_map *map)
{
    uint64_t *versions = calloc(map->n_nodes, sizeof *versions);
    uint64_t newest = 0;

    for (size_t i = 0; versions != NULL && i < map->n_nodes; i++) {
        versions[i] = ask_version(rpc, &map->nodes[i], map->version, 0);
        newest = versions[i] > newest ? versions[i] : newest;
    }
    for (size_t i = 0; versions != NULL && i < map->n_nodes; i++) {
        if (versions[i] != 0 && versions[i] < newest) {
            (void)ask_version(rpc, &map->nodes[i], newest - 1, NEWS_MS);
        }
    }
    free(versions);
}

static int change_once(struct leader_call *call,
                       ProtobufCMessage **ret_reply,
                       struct errmsg *msg)
{
    const char *detail = "";
    int rc = leader_call_run(call, ret_reply);

    if (rc == -EACCES) {
        errmsg_set(msg, "the cluster refuses: that is for administrators. Give "
                        "--identity, or set GABION_IDENTITY");
        return rc;
    }
    if (rc != 0) {
        errmsg_set(msg, "the metadata shard that keeps the cluster map does "
                        "not answer: see gabion status");
        return rc;
    }
    rc = -leader_call_error(*ret_reply, &detail);
    if (rc != 0) {
        errmsg_set(msg, "%s", detail[0] != '\0' ? detail : err_text(rc));
        protobuf_c_message_free_unpacked(*ret_reply, NULL);
    }
    return rc;
}

int map_change(struct leader_call *call,
               ProtobufCMessage **ret_reply,
               struct errmsg *msg)
{
    const struct timespec pause = { .tv_nsec = PAUSE_MS * 1000000L };
    int rc;

    call->deadline_ms = clock_mono_ms() + CALL_MS;
    rc = change_once(call, ret_reply, msg);
    while (rc == -EAGAIN && clock_mono_ms() < call->deadline_ms) {
        (void)nanosleep(&pause, NULL);
        rc = change_once(call, ret_reply, msg);
    }
    if (rc == 0) {
        await_nodes(call->rpc, call->map);
    }
    return rc;
}
