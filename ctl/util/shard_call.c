#include "ctl/util/shard_call.h"

#include <errno.h>
#include <inttypes.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/leader_call.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_client.h"
#include "common/clock.h"
#include "common/thread/backoff.h"
#include "proto/services.pb-c.h"

/* Longer than an election. */
#define CALL_TIMEOUT_MS 10000

#define MAP_POLL_MS 50
#define PROBE_MS    1000

/* Longer than the session of a dead mount lasts. */
#define LEASE_MS 30000

int shard_call(struct rpc_client *rpc,
               const struct cluster_map *map,
               const struct call_spec *spec,
               ProtobufCMessage **ret_reply,
               struct errmsg *msg)
{
    struct leader_call call = { .rpc = rpc,
                                .map = map,
                                .shard = spec->shard,
                                .method = spec->method,
                                .request = spec->request,
                                .deadline_ms =
                                    clock_mono_ms() + CALL_TIMEOUT_MS };
    const char *detail;
    int rc = leader_call_run(&call, ret_reply);

    if (rc != 0) {
        errmsg_set(msg, "shard %" PRIu32 ": %s", spec->shard,
                   rc == -EHOSTUNREACH ? "no leader is reachable"
                                       : err_text(rc));
        return rc;
    }
    rc = -leader_call_error(*ret_reply, &detail);
    if (rc != 0) {
        errmsg_set(msg, "shard %" PRIu32 ": %s", spec->shard,
                   rc == -ERR_SLOT_MOVED
                       ? "slots have just moved: run the command again"
                   : *detail != '\0' ? detail
                                     : err_text(rc));
        protobuf_c_message_free_unpacked(*ret_reply, NULL);
    }
    return rc;
}

/* Whether the shard serves a read that no lease can block. */
static bool has_leader(struct rpc_client *rpc,
                       const struct cluster_map *map,
                       uint32_t shard)
{
    Gabion__ListSnapshotsRequest request = GABION__LIST_SNAPSHOTS_REQUEST__INIT;
    const struct leader_call call = {
        .rpc = rpc,
        .map = map,
        .shard = shard,
        RPC_CALL(rpc_meta_list_snapshots, &request),
        .deadline_ms = clock_mono_ms() + PROBE_MS
    };
    ProtobufCMessage *reply = NULL;
    int rc;

    leader_call_address(&request.base, map, shard);
    request.after = INT64_MAX;
    rc = leader_call_run(&call, &reply);
    protobuf_c_message_free_unpacked(reply, NULL);
    return rc == 0;
}

int inode_call(struct rpc_client *rpc,
               const struct cluster_map *map,
               const struct inode_spec *spec,
               ProtobufCMessage **ret_reply,
               struct errmsg *msg)
{
    const struct cluster_query query = { .nodes = map->nodes,
                                         .n_seeds = map->n_nodes,
                                         .cluster = map->id,
                                         .deadline_ms =
                                             clock_mono_ms() + LEASE_MS };
    struct backoff backoff = backoff_until(query.deadline_ms, MAP_POLL_MS);
    struct cluster_map *newer = NULL;

    for (;;) {
        const struct call_spec call = { map->slot_shard[ino_slot(spec->ino)],
                                        spec->method, spec->request };
        int rc;

        leader_call_address(spec->request, map, call.shard);
        rc = shard_call(rpc, map, &call, ret_reply, msg);
        if (rc == -EHOSTUNREACH && has_leader(rpc, map, call.shard)) {
            errmsg_set(msg,
                       "a mount does not return its lease: see gabion mounts");
            rc = -ETIMEDOUT;
        }
        cluster_map_unref(newer);
        if ((rc != -ERR_SLOT_MOVED && rc != -ETIMEDOUT) ||
            backoff_wait(&backoff) != 0) {
            return rc;
        }
        rc = cluster_client_get_map(rpc, &query, &newer, msg);
        if (rc != 0) {
            return rc;
        }
        map = newer;
    }
}

int node_call(struct rpc_client *rpc,
              const struct cluster_node *node,
              const struct call_spec *spec,
              ProtobufCMessage **ret_reply)
{
    struct rpc_call call = { .method = spec->method,
                             .lane = RPC_CONTROL,
                             .request = spec->request,
                             .deadline_ms = clock_mono_ms() + CALL_TIMEOUT_MS };
    struct rpc_peer *peer;
    int rc = rpc_client_node(rpc, node->id, node->address, &peer);

    if (rc != 0) {
        return rc;
    }
    rc = rpc_call_sync(rpc, peer, &call);
    if (rc == 0) {
        *ret_reply = rpc_call_take_reply(&call);
    }
    rpc_call_clear(&call);
    return rc;
}
