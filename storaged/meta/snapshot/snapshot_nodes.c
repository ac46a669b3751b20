/* What a snapshot needs of the nodes' block stores. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "cluster/map/cluster_space.h"
#include "common/clock.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/snapshot/snapshotter_internal.h"

constexpr int SYNC_MS = 20000;

/* After which as many nodes may lag as the policy can lose. */
constexpr int SLOW_MS = 3000;

constexpr int POLL_MS = 100;
constexpr int RETRY_MS = 500;

/* The calls of one round. */
struct syncs {
    int64_t deadline_ms;
    size_t n_started;
    size_t n_ended;
    size_t n_synced;
    size_t n_unreachable;
};

int snapshot_nodes_check_space(struct snapshotter *snapshotter,
                               struct errmsg *msg)
{
    struct cluster_space space = { 0 };
    int rc = cluster_space_query(snapshotter->job.host->rpc, snapshotter->map,
                                 &space);
    size_t n_full = 0;
    bool is_full;

    for (size_t i = 0; rc == 0 && i < space.n; i++) {
        n_full += space.nodes[i].is_known &&
                  space.nodes[i].available < CLUSTER_SPACE_FULL_BYTES;
    }
    is_full =
        n_full > 0 && space.n - n_full < snapshotter->map->policy.min_write;
    cluster_space_clear(&space);
    if (is_full) {
        errmsg_set(
            msg,
            "the cluster is full, and with a snapshot, deleting files would "
            "free no space: delete files or snapshots, or add disks");
        return -ENOSPC;
    }
    return 0;
}

static bool has_synced(const struct rpc_call *call)
{
    return call->rc == 0 && call->reply != nullptr &&
           ((const Gabion__SyncBlocksReply *)call->reply)->error == 0;
}

/* rpc_call.done */
static void synced(struct rpc_call *call)
{
    struct syncs *syncs = call->context;

    syncs->n_ended++;
    syncs->n_synced += has_synced(call);
    syncs->n_unreachable += call->rc == -EHOSTUNREACH;
}

/* `calls` has an entry for each node, with the result of any earlier round. */
static void start_syncs(const struct snapshotter *snapshotter,
                        struct rpc_queue *queue,
                        struct rpc_call *calls,
                        struct syncs *syncs)
{
    const struct shard_jobs *host = snapshotter->job.host;
    Gabion__SyncBlocksRequest request =
        SYNC_BLOCKS_REQUEST(.cluster = snapshotter->map->id);

    for (size_t i = 0; i < snapshotter->map->n_nodes; i++) {
        const struct cluster_node *node = &snapshotter->map->nodes[i];
        bool is_up = node->id == host->node ||
                     host->view->is_up(host->view->context, node->id);
        struct rpc_call *call = &calls[i];
        struct rpc_peer *peer;

        if (is_up && !has_synced(call) &&
            rpc_client_node(host->rpc, node->id, node->address, &peer) == 0) {
            syncs->n_started++;
            rpc_call_clear(call);
            *call =
                (struct rpc_call){ RPC_CALL(rpc_block_sync_blocks, &request),
                                   .lane = RPC_CONTROL,
                                   .deadline_ms = syncs->deadline_ms,
                                   .done = synced, .context = syncs };
            rpc_call_start(queue, peer, call);
        }
    }
}

static int await_syncs(struct snapshotter *snapshotter,
                       struct rpc_queue *queue,
                       const struct syncs *syncs)
{
    int64_t slow_ms = clock_mono_ms() + SLOW_MS;

    while (!snapshotter->calls.should_abort(snapshotter)) {
        size_t n_lacking = syncs->n_started - syncs->n_synced;
        bool is_over = syncs->n_ended == syncs->n_started;

        if (n_lacking <= snapshotter->map->policy.m &&
            (is_over || clock_mono_ms() >= slow_ms)) {
            return 0;
        }
        if (is_over) {
            return -EIO;
        }
        (void)rpc_queue_wait(queue, clock_mono_ms() + POLL_MS);
    }
    return -ECANCELED;
}

/* A node that has just failed still counts as up, in a large cluster until its
 * predecessor reports it. It is called until it replies or counts as down. */
static int run_rounds(struct snapshotter *snapshotter,
                      struct rpc_queue *queue,
                      struct rpc_call *calls,
                      struct syncs *syncs)
{
    int64_t deadline_ms = clock_mono_ms() + SYNC_MS;

    for (;;) {
        int rc;

        *syncs = (struct syncs){ .deadline_ms = deadline_ms };
        start_syncs(snapshotter, queue, calls, syncs);
        rc = await_syncs(snapshotter, queue, syncs);
        if (rc != -EIO || syncs->n_unreachable == 0 ||
            clock_mono_ms() + RETRY_MS >= deadline_ms) {
            return rc;
        }
        assert(syncs->n_ended == syncs->n_started);
        (void)rpc_queue_wait(queue, clock_mono_ms() + RETRY_MS);
    }
}

int snapshot_nodes_sync(struct snapshotter *snapshotter, struct errmsg *msg)
{
    struct rpc_call *calls = calloc(snapshotter->map->n_nodes, sizeof *calls);
    struct syncs syncs = { 0 };
    struct rpc_queue *queue = nullptr;
    int rc = calls != nullptr
                 ? rpc_queue_new(snapshotter->job.host->rpc, &queue)
                 : -ENOMEM;

    if (rc == 0) {
        rc = run_rounds(snapshotter, queue, calls, &syncs);
        rpc_queue_free(queue);
    }
    if (rc == -EIO) {
        errmsg_set(msg,
                   "%zu nodes could not sync their data: see gabion status",
                   syncs.n_started - syncs.n_synced);
    }
    for (size_t i = 0; calls != nullptr && i < snapshotter->map->n_nodes; i++) {
        rpc_call_clear(&calls[i]);
    }
    free(calls);
    return rc;
}
