/* The job on the leader of shard 0 that takes and deletes snapshots, on request
 * and by schedule, one at a time (docs/design/taking-snapshots.md). */
#pragma once

#include <stdbool.h>

#include "cluster/time/agreed_time.h"
#include "common/err.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc/rpc_server.h"
#include "storaged/meta/shard/shard.h"
#include "storaged/state/cluster_view.h"

struct snapshotter;

/* All pointers are borrowed. */
struct snapshotter_config {
    struct shard *shard;
    struct rpc_client *rpc;
    struct agreed_time *time;
    const struct cluster_view *view; /* NULL: all nodes are up */
    uint32_t node;                   /* this one */
    bool (*serves)(void *context);   /* whether the replica leads */
    void *context;
};

/* Errors: -ENOMEM */
MUST_CHECK int snapshotter_new(const struct snapshotter_config *config,
                               struct snapshotter **ret_snapshotter);

/* The other shards have no such job, so all functions below accept NULL. */

/* It must be stopped, or never have been started. */
void snapshotter_free(struct snapshotter *snapshotter);

/* Errors: -EAGAIN */
MUST_CHECK int snapshotter_start(struct snapshotter *snapshotter);

/* Abort the current step, and refuse the waiting requests. */
void snapshotter_stop(struct snapshotter *snapshotter);

/* Have the shards compared with the catalog, because the replica has begun to
 * lead or the map has changed. Any thread. */
void snapshotter_wake(struct snapshotter *snapshotter);

/* Serve and consume a ChangeSnapshotRequest. Any thread. */
void snapshotter_serve(struct snapshotter *snapshotter,
                       struct rpc_request *rpc);
