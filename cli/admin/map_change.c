#include "cli/admin/map_change.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/thread/backoff.h"

#define CALL_MS  15000
#define PAUSE_MS 200 /* before a retry */

/* How long each node may take to reply, and to receive the new map. */
#define REPLY_MS       500
#define PROPAGATION_MS 2000

/* Return a node's map version, or 0 if it is unreachable. The node waits up to
 * `wait_ms` for a version newer than `known`. */
static uint64_t query_version(struct rpc_client *rpc,
                              const struct cluster_node *node,
                              uint64_t known,
                              uint32_t wait_ms)
{
    Gabion__GetMapReply *reply;
    uint64_t version = 0;

    if (CALL_GET_MAP(TO_NODE(rpc, 0, node, wait_ms + REPLY_MS), &reply,
                     .protocol = CLUSTER_PROTOCOL, .follows_slots = true,
                     .feature_level = FEATURE_LEVEL_MAX, .known = known,
                     .wait_ms = wait_ms) == 0) {
        version = reply->map != NULL ? reply->map->version : known;
    }
    gabion__get_map_reply__free_unpacked(reply, NULL);
    return version;
}

/* The leader of shard 0 has the new map before it replies, the other nodes
 * slightly later. The next command may query any of them and must see the
 * change. */
static void await_nodes(struct rpc_client *rpc, const struct cluster_map *map)
{
    uint64_t *versions = calloc(map->n_nodes, sizeof *versions);
    uint64_t newest = 0;

    for (size_t i = 0; versions != NULL && i < map->n_nodes; i++) {
        versions[i] = query_version(rpc, &map->nodes[i], map->version, 0);
        newest = versions[i] > newest ? versions[i] : newest;
    }
    for (size_t i = 0; versions != NULL && i < map->n_nodes; i++) {
        if (versions[i] != 0 && versions[i] < newest) {
            (void)query_version(rpc, &map->nodes[i], newest - 1,
                                PROPAGATION_MS);
        }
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

static int send_to_planner(struct stub_route route,
                           const struct rpc_method *method,
                           ProtobufCMessage *request,
                           ProtobufCMessage **ret_reply)
{
    const struct leader_call *call = route.context;
    struct backoff backoff = backoff_until(clock_mono_ms() + CALL_MS, PAUSE_MS);
    uint32_t replier;
    struct stub_route leader =
        TO_LEADER(call->rpc, call->map, .deadline_ms = backoff.deadline_ms,
                  .replier = &replier, .msg = call->msg);
    int rc;

    do {
        replier = 0;
        rc = leader.send(leader, method, request, ret_reply);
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

int map_change_check_level(const struct cluster_map *map, struct errmsg *msg)
{
    if (map->feature_level < FEATURE_LEVEL_ADMINISTRATION) {
        errmsg_set(msg,
                   "this command needs feature level %u, which the cluster "
                   "reaches once all its nodes are upgraded and running",
                   FEATURE_LEVEL_ADMINISTRATION);
        return -EOPNOTSUPP;
    }
    return 0;
}

int map_change_administer(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          Gabion__AdministerRequest *request,
                          struct errmsg *msg)
{
    int rc = map_change_check_level(map, msg);

    return rc != 0 ? rc
                   : call_administer(TO_PLANNER(rpc, map, msg), request, NULL);
}
