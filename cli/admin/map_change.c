#include "cli/admin/map_change.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/admin/newest_map.h"
#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "cluster/map/cluster_slots.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/thread/backoff.h"

constexpr int CALL_MS = 15000;
constexpr int PAUSE_MS = 200; /* before a retry */

/* How long each node may take to reply, and to receive the new map. */
constexpr int REPLY_MS = 500;
constexpr int PROPAGATION_MS = 2000;

constexpr unsigned CALLS_MAX = 64; /* at a time */

/* Returns whether there is a call to wait for. */
static bool start_query(struct rpc_client *rpc,
                        const struct cluster_node *node,
                        const Gabion__GetMapRequest *request,
                        struct rpc_call *ret_call)
{
    struct rpc_queue *queue = rpc_client_thread_queue(rpc);
    struct rpc_peer *peer;

    if (queue == nullptr ||
        rpc_client_node(rpc, node->id, node->address, &peer) != 0) {
        return false;
    }
    *ret_call = (struct rpc_call){ RPC_CALL(rpc_cluster_get_map, request),
                                   .deadline_ms = clock_mono_ms() +
                                                  request->wait_ms + REPLY_MS };
    rpc_call_start(queue, peer, ret_call);
    return true;
}

/* Return the node's version, but at least `known`, or 0 if it is unreachable.
 */
static uint64_t finish_query(struct rpc_client *rpc,
                             struct rpc_call *call,
                             uint64_t known)
{
    const Gabion__GetMapReply *reply;
    uint64_t version = 0;

    while (!call->is_finished) {
        (void)rpc_queue_wait(rpc_client_thread_queue(rpc), INT64_MAX);
    }
    reply = (const void *)call->reply;
    if (call->rc == 0 && reply->error == 0) {
        version = reply->map != nullptr ? reply->map->version
                                        : MAX(reply->version, known);
    }
    rpc_call_clear(call);
    return version;
}

/* Update those `versions` of the nodes that are in 1..known. Each node waits up
 * to `wait_ms` for a newer one. */
static void query_versions(struct rpc_client *rpc,
                           const struct cluster_map *map,
                           uint64_t known,
                           uint32_t wait_ms,
                           uint64_t *versions)
{
    const Gabion__GetMapRequest request =
        GET_MAP_REQUEST(.protocol = CLUSTER_PROTOCOL, .follows_slots = true,
                        .feature_level = FEATURE_LEVEL_MAX,
                        .version_only = true, .known = known,
                        .wait_ms = wait_ms);
    struct rpc_call calls[CALLS_MAX];
    size_t indexes[CALLS_MAX];

    for (size_t next = 0; next < map->n_nodes;) {
        size_t n = 0;

        for (; next < map->n_nodes && n < CALLS_MAX; next++) {
            if (versions[next] != 0 && versions[next] <= known &&
                start_query(rpc, &map->nodes[next], &request, &calls[n])) {
                indexes[n++] = next;
            }
        }
        for (size_t i = 0; i < n; i++) {
            versions[indexes[i]] = finish_query(rpc, &calls[i], known);
        }
    }
}

/* The leader of shard 0 has the new map before it replies, the other nodes
 * slightly later. The next command may query any of them and must see the
 * change. */
static void await_nodes(struct rpc_client *rpc, const struct cluster_map *map)
{
    uint64_t *versions = calloc(map->n_nodes, sizeof *versions);
    uint64_t newest = 0;

    if (versions == nullptr) {
        return;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        versions[i] = map->version;
    }
    query_versions(rpc, map, map->version, 0, versions);
    for (size_t i = 0; i < map->n_nodes; i++) {
        newest = MAX(newest, versions[i]);
    }
    if (newest > map->version) {
        query_versions(rpc, map, newest - 1, PROPAGATION_MS, versions);
    }
    free(versions);
}

void map_change_explain(int rc, const char *action, struct errmsg *msg)
{
    if (rc == -EACCES) {
        errmsg_set(msg,
                   "permission denied: this command needs an administrator's "
                   "identity: give --identity, or set GABION_IDENTITY");
    } else {
        errmsg_set(msg,
                   "cannot %s: metadata shard 0 has no reachable leader: see "
                   "gabion status",
                   action);
    }
}

/* The planner cannot search the metadata while slots move. Returns whether it
 * has refused the call for such a move, which is now over. */
static bool await_moves(const struct leader_call *call,
                        uint32_t planner,
                        int64_t *deadline_ms)
{
    const struct cluster_query query = {
        .nodes = cluster_map_node(call->map, planner),
        .n_seeds = 1,
        .cluster = call->map->id,
        .deadline_ms = clock_mono_ms() + REPLY_MS,
    };
    struct cluster_map *map = nullptr;
    bool has_moved =
        call->msg != nullptr &&
        strstr(call->msg->text, CLUSTER_SLOTS_MOVING) != nullptr &&
        query.nodes != nullptr &&
        cluster_client_get_map(call->rpc, &query, &map, nullptr) == 0 &&
        newest_map_await_moves(call->rpc, &map, deadline_ms);

    cluster_map_unref(map);
    return has_moved;
}

static int send_to_planner(struct stub_route route,
                           const struct rpc_method *method,
                           ProtobufCMessage *request,
                           ProtobufCMessage **ret_reply)
{
    const struct leader_call *call = route.context;
    struct backoff backoff = backoff_until(clock_mono_ms() + CALL_MS, PAUSE_MS);
    int64_t moves_deadline_ms = 0;
    uint32_t replier;
    int rc;

    do {
        struct stub_route leader =
            TO_LEADER(call->rpc, call->map, .deadline_ms = backoff.deadline_ms,
                      .replier = &replier, .msg = call->msg);

        replier = 0;
        rc = leader.send(leader, method, request, ret_reply);
        if (rc == -EAGAIN && await_moves(call, replier, &moves_deadline_ms)) {
            backoff.deadline_ms = clock_mono_ms() + CALL_MS;
        }
    } while (rc == -EAGAIN && backoff_wait(&backoff) == 0);
    if (rc == 0) {
        await_nodes(call->rpc, call->map);
    } else if (replier == 0) {
        map_change_explain(rc, "change the cluster map", call->msg);
    }
    return rc;
}

struct stub_route to_planner(struct leader_call *call)
{
    return (struct stub_route){ send_to_planner, call, 0 };
}

int map_change_administer(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          Gabion__AdministerRequest *request,
                          struct errmsg *msg)
{
    return call_administer(TO_PLANNER(rpc, map, msg), request, nullptr);
}
