/* The calls of meta_client.h that go to many shards at once: inode counts,
 * queries, listings and heartbeats. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "proto/stubs.pb-c.h"

#include "client/meta/meta_client_internal.h"

constexpr int STATS_MS = 2000; /* df(1) does not wait for longer */
constexpr int INSPECT_MS = 5000;

int meta_client_count_shards(struct meta_client *client,
                             uint32_t first,
                             size_t n,
                             int64_t deadline_ms,
                             uint64_t *ret_counts)
{
    Gabion__ShardStatsRequest requests[SHARDS_MAX];
    struct meta_scatter_call shots[SHARDS_MAX];
    int rc = 0;

    memset(shots, 0, n * sizeof shots[0]);
    for (size_t i = 0; i < n; i++) {
        requests[i] = SHARD_STATS_REQUEST(.cluster = client->cluster,
                                          .shard = first + (uint32_t)i);
        shots[i].call.shard = requests[i].shard;
        shots[i].call.method = &rpc_meta_shard_stats;
        shots[i].call.request = &requests[i].base;
    }
    meta_call_scatter(&client->caller, shots, n, deadline_ms);
    for (size_t i = 0; i < n; i++) {
        rc = rc == 0 ? shots[i].rc : rc;
        ret_counts[i] = META_COUNT_UNKNOWN;
        if (shots[i].reply != nullptr) {
            ret_counts[i] =
                ((Gabion__ShardStatsReply *)shots[i].reply)->n_inodes;
            protobuf_c_message_free_unpacked(shots[i].reply, nullptr);
        }
    }
    return rc;
}

int meta_client_count_inodes(struct meta_client *client, uint64_t *ret_n)
{
    size_t n = meta_client_n_shards(client);
    uint64_t counts[SHARDS_MAX];
    int rc = meta_client_count_shards(client, 0, n, clock_mono_ms() + STATS_MS,
                                      counts);

    *ret_n = 0;
    for (size_t i = 0; i < n; i++) {
        *ret_n += counts[i] != META_COUNT_UNKNOWN ? counts[i] : 0;
    }
    return rc;
}

/* The queries of one Inspect RPC. */
struct inspection {
    Gabion__InspectRequest request;
    Gabion__InodeQuery *queries[INSPECT_QUERIES_MAX]; /* borrowed */
};

/* Divide the queries among RPCs, and return the number of those. */
static size_t group_queries(const struct meta_client *client,
                            Gabion__InodeQuery *queries,
                            size_t n,
                            struct inspection *ret_groups)
{
    struct inspection *latest[SHARDS_MAX] = { nullptr };
    size_t n_groups = 0;

    for (size_t i = 0; i < n; i++) {
        uint32_t shard = meta_client_shard(client, queries[i].ino);
        struct inspection *group = latest[shard];

        if (group == nullptr || group->request.n_query == INSPECT_QUERIES_MAX) {
            group = latest[shard] = &ret_groups[n_groups++];
            group->request =
                INSPECT_REQUEST(.cluster = client->cluster, .shard = shard,
                                .query = group->queries);
        }
        group->queries[group->request.n_query++] = &queries[i];
    }
    return n_groups;
}

/* Free the reply, and move each result to the index of its query. */
static void take_infos(const struct meta_scatter_call *shot,
                       const Gabion__InodeQuery *queries,
                       Gabion__InodeInfo **ret_infos)
{
    const Gabion__InspectRequest *request = (const void *)shot->call.request;
    Gabion__InspectReply *reply = (void *)shot->reply;

    if (reply != nullptr &&
        validate_inspect_reply(request, reply, nullptr) == 0) {
        for (size_t i = 0; i < reply->n_info; i++) {
            ret_infos[request->query[i] - queries] = reply->info[i];
            reply->info[i] = nullptr; /* protobuf-c frees only the others */
        }
    }
    gabion__inspect_reply__free_unpacked(reply, nullptr);
}

int meta_client_inspect_all(struct meta_client *client,
                            Gabion__InodeQuery *queries,
                            size_t n,
                            Gabion__InodeInfo **ret_infos)
{
    size_t n_max = MIN(n, SHARDS_MAX + n / INSPECT_QUERIES_MAX);
    struct inspection *groups = calloc(n_max, sizeof *groups);
    struct meta_scatter_call *shots = calloc(n_max, sizeof *shots);
    int rc = groups != nullptr && shots != nullptr ? 0 : -ENOMEM;
    size_t n_groups = rc == 0 ? group_queries(client, queries, n, groups) : 0;

    memset(ret_infos, 0, n * sizeof(Gabion__InodeInfo *));
    for (size_t i = 0; rc == 0 && i < n_groups; i++) {
        Gabion__InspectRequest *request = &groups[i].request;

        shots[i].call =
            (struct meta_call){ .shard = request->shard,
                                RPC_CALL(rpc_meta_inspect, request) };
        if (client->attach != nullptr) {
            rc = client->attach(client->context, request->shard,
                                request->query[0]->ino, &request->session);
        }
    }
    if (rc == 0) {
        meta_call_scatter(&client->caller, shots, n_groups,
                          clock_mono_ms() + INSPECT_MS);
        for (size_t i = 0; i < n_groups; i++) {
            take_infos(&shots[i], queries, ret_infos);
        }
    }
    free(shots);
    free(groups);
    return rc;
}

void meta_client_list_all(struct meta_client *client,
                          Gabion__ListByNameRequest *requests,
                          size_t n,
                          Gabion__ListByNameReply **ret_replies)
{
    struct meta_scatter_call *shots = calloc(n, sizeof *shots);
    int rc = shots != nullptr ? 0 : -ENOMEM;

    for (size_t i = 0; rc == 0 && i < n; i++) {
        Gabion__ListByNameRequest *request = &requests[i];

        request->cluster = client->cluster;
        request->shard = meta_client_shard(client, request->ino);
        shots[i].call =
            (struct meta_call){ .shard = request->shard,
                                RPC_CALL(rpc_meta_list_by_name, request) };
        if (client->attach != nullptr) {
            rc = client->attach(client->context, request->shard, request->ino,
                                &request->session);
        }
    }
    if (rc == 0) {
        meta_call_scatter(&client->caller, shots, n,
                          clock_mono_ms() + INSPECT_MS);
    }
    for (size_t i = 0; i < n; i++) {
        ret_replies[i] = rc == 0 ? (void *)shots[i].reply : nullptr;
        if (ret_replies[i] != nullptr &&
            validate_list_by_name_reply(&requests[i], ret_replies[i],
                                        nullptr) != 0) {
            gabion__list_by_name_reply__free_unpacked(ret_replies[i], nullptr);
            ret_replies[i] = nullptr;
        }
    }
    free(shots);
}

/* A heartbeat's part in a NodeHeartbeat RPC. */
struct part {
    struct shard_target target;
    struct part *first; /* borrowed: of those for its node, which has the RPC */
    size_t index;       /* in that RPC */
    struct rpc_call rpc;
    size_t n_sent; /* heartbeats in `rpc` */
};

/* Start the RPC for the first of `n` heartbeats and the others of its node. */
static void start_node(struct rpc_queue *queue,
                       struct meta_heartbeat *beats,
                       struct part *parts,
                       size_t n,
                       int64_t deadline_ms)
{
    Gabion__HeartbeatRequest *list[SHARDS_MAX];
    Gabion__NodeHeartbeatRequest request =
        NODE_HEARTBEAT_REQUEST(.cluster = beats->request.cluster,
                               .shard = list);

    for (size_t i = 0; i < n; i++) {
        if (parts[i].target.node == parts->target.node) {
            parts[i].first = parts;
            parts[i].index = request.n_shard;
            list[request.n_shard++] = &beats[i].request;
        }
    }
    parts->n_sent = request.n_shard;
    parts->rpc = (struct rpc_call){
        RPC_CALL(rpc_meta_node_heartbeat, &request),
        .lane = RPC_CONTROL,
        .deadline_ms = deadline_ms,
    };
    rpc_call_start(queue, parts->target.peer, &parts->rpc);
    parts->rpc.request = nullptr;
}

/* Update the leader cache, and take the heartbeat's reply if it is a success.
 */
static void conclude(struct shard_routes *routes,
                     const struct part *part,
                     struct meta_heartbeat *beat)
{
    const struct rpc_call *rpc = &part->first->rpc;
    Gabion__NodeHeartbeatReply *all = (void *)rpc->reply;
    Gabion__HeartbeatReply *reply =
        rpc->rc == 0 && all->n_shard == part->first->n_sent
            ? all->shard[part->index]
            : nullptr;

    if (meta_call_is_unresponsive(rpc->rc, &part->target)) {
        shard_routes_failed(routes, &part->target);
    } else if (reply != nullptr && reply->error == EREMCHG) {
        (void)shard_routes_not_leader(routes, &part->target, reply->leader);
    } else if (reply != nullptr) {
        shard_routes_replied(routes, &part->target);
    }
    if (reply != nullptr && reply->error == 0) {
        beat->rc = 0;
        beat->reply = reply;
        all->shard[part->index] =
            nullptr; /* protobuf-c frees only the others */
    }
}

/* Send each heartbeat once to its presumed leader, in one RPC per node. Only
 * those that succeed get a result. */
static void send_by_node(struct meta_caller *caller,
                         struct meta_heartbeat *beats,
                         size_t n,
                         int64_t deadline_ms)
{
    struct rpc_queue *queue = rpc_client_thread_queue(caller->rpc);
    struct part *parts = queue != nullptr ? calloc(n, sizeof *parts) : nullptr;

    if (parts == nullptr) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        shard_routes_pick(caller->routes, beats[i].request.shard,
                          &parts[i].target);
    }
    for (size_t i = 0; i < n; i++) {
        if (parts[i].first == nullptr) {
            start_node(queue, &beats[i], &parts[i], n - i, deadline_ms);
        }
    }
    /* Backwards, so that an RPC is cleared after all its parts. */
    for (size_t i = n; i-- > 0;) {
        while (!parts[i].first->rpc.is_finished) {
            (void)rpc_queue_wait(queue, clock_mono_ms() + META_PATIENCE_MS);
        }
        conclude(caller->routes, &parts[i], &beats[i]);
        rpc_call_clear(&parts[i].rpc);
    }
    free(parts);
}

/* Send the heartbeats whose `rc` is -EAGAIN, each in an RPC of its own. */
static void send_singly(struct meta_client *client,
                        struct meta_heartbeat *beats,
                        size_t n,
                        int64_t deadline_ms)
{
    struct meta_scatter_call shots[SHARDS_MAX];
    struct meta_heartbeat *left[SHARDS_MAX];
    size_t n_left = 0;

    for (size_t i = 0; i < n; i++) {
        if (beats[i].rc == -EAGAIN) {
            left[n_left] = &beats[i];
            shots[n_left++] = (struct meta_scatter_call){
                .call = { .shard = beats[i].request.shard,
                          RPC_CALL(rpc_meta_heartbeat, &beats[i].request) },
            };
        }
    }
    meta_call_scatter(&client->caller, shots, n_left, deadline_ms);
    for (size_t i = 0; i < n_left; i++) {
        left[i]->rc = shots[i].rc;
        left[i]->reply = (Gabion__HeartbeatReply *)shots[i].reply;
    }
}

void meta_client_heartbeat(struct meta_client *client,
                           struct meta_heartbeat *beats,
                           size_t n,
                           int64_t deadline_ms)
{
    bool may_combine = n > 1;

    for (size_t i = 0; i < n; i++) {
        beats[i].request.cluster = client->cluster;
        beats[i].rc = -EAGAIN;
        beats[i].reply = nullptr;
        may_combine = may_combine && beats[i].may_combine;
    }
    if (may_combine) {
        send_by_node(&client->caller, beats, n, deadline_ms);
    }
    send_singly(client, beats, n, deadline_ms);
}
