/* Requesting changes of the cluster map. */
#pragma once

#include "cluster/calls/routes.h"
#include "common/err.h"
#include "proto/metadata.pb-c.h"

/* The route to the leader of shard 0, which stores the cluster map. It retries
 * after -EAGAIN. After a change it waits, for a few seconds at most, until all
 * reachable nodes have the new map.
 * Errors, described in `call->msg`: those of leader_call_run() */
struct stub_route to_planner(struct leader_call *call);
#define TO_PLANNER(rpc, map, why) \
    to_planner(LEADER_CALL(rpc, map, .msg = (why)))

/* Explain why an administrator's call to shard 0 has had no reply. `action` is
 * a phrase such as "list the mounts". */
void map_change_explain(int rc, const char *action, struct errmsg *msg);

/* Send the request to the leader of shard 0. Errors: those of to_planner() */
MUST_CHECK int map_change_administer(struct rpc_client *rpc,
                                     const struct cluster_map *map,
                                     Gabion__AdministerRequest *request,
                                     struct errmsg *msg);

/* As map_change_administer(), with a case of the request's body, such as EVICT,
 * and its member. */
#define ADMINISTER(rpc, map, msg, body, ...)                             \
    map_change_administer(                                               \
        rpc, map,                                                        \
        &ADMINISTER_REQUEST(.body_case =                                 \
                                GABION__ADMINISTER_REQUEST__BODY_##body, \
                            __VA_ARGS__),                                \
        msg)
