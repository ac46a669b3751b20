/* Listing and changing snapshots: the client of proto/snapshot.proto. */
#pragma once

#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "proto/stubs.pb-c.h"

/* All pointers are borrowed. */
struct snapshot_client {
    struct rpc_client *rpc;
    const struct cluster_map *map;
    int64_t timeout_ms; /* for finding the leader of shard 0; 0: 8 s */
    bool (*should_abort)(void *context); /* as in struct leader_call */
    void *context;
};

/* List all snapshots that the caller may see, or all schedules. Free the list
 * with snapshot_list_free().
 *
 * Errors, described in `msg`: those of leader_call_run(); -EIO */
MUST_CHECK int snapshot_client_list(const struct snapshot_client *client,
                                    bool lists_schedules,
                                    Gabion__ListSnapshotsReply **ret_list,
                                    struct errmsg *msg);

/* NULL is allowed. */
void snapshot_list_free(Gabion__ListSnapshotsReply *list);

/* Find the snapshot `name` of a directory. The result is borrowed from the
 * list, or NULL. */
const Gabion__Snapshot *snapshot_list_find(
    const Gabion__ListSnapshotsReply *list,
    uint64_t directory,
    const char *name);

/* Send the request, after setting its cluster and, for a new snapshot, its id.
 * Unless `ret_snapshot` is NULL, it receives the snapshot, which the caller
 * frees with gabion__snapshot__free_unpacked().
 *
 * Errors, described in `msg`: those of ChangeSnapshotReply and of
 * leader_call_run() */
MUST_CHECK int snapshot_client_change(const struct snapshot_client *client,
                                      Gabion__ChangeSnapshotRequest *request,
                                      Gabion__Snapshot **ret_snapshot,
                                      struct errmsg *msg);

/* As snapshot_client_change(), with an action such as SNAPSHOT_DELETE and the
 * other fields of the request. */
#define SNAPSHOT_CHANGE(client, verb, msg, ...)                             \
    snapshot_client_change(                                                 \
        client,                                                             \
        &CHANGE_SNAPSHOT_REQUEST(.action = GABION__SNAPSHOT_ACTION__##verb, \
                                 __VA_ARGS__),                              \
        nullptr, msg)
