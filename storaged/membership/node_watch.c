#include "storaged/membership/node_watch.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/calls/leader_call.h"
#include "cluster/map/topology.h"
#include "common/clock.h"
#include "common/rpc/path/path_watch.h"
#include "common/thread/worker.h"
#include "proto/stubs.pb-c.h"

constexpr int PERIOD_MS = 2000;
constexpr int CALL_MS = 2000;

/* All nodes may search for a leader at once, so each search is brief. A node
 * stays with a replica that knows no leader for up to so many rounds. */
constexpr int SEARCH_MS = 500;
constexpr unsigned PATIENT_ROUNDS = 3;

/* A node that is down checks nothing, so its predecessor also checks its
 * successor, up to so many in a row. */
constexpr unsigned CHECKS_MAX = 32;

struct node_watch {
    struct node_watch_config config;
    struct worker worker;

    /* Used by the worker only. */
    struct shard_calls calls;
    unsigned n_rounds;
    Gabion__ReportNodesRequest request;
    bool knows_start[SHARDS_MAX]; /* a leader of the shard has had the report */
    uint32_t unresponsive[CHECKS_MAX]; /* the successors before the first that
                                          has replied */
    size_t n_unresponsive;
};

/* -------------------------------------------------------------- the leader */

/* The stream and the path then show whether the node is up, as they do in a
 * small cluster. */
static void examine(struct node_watch *watch, uint32_t node)
{
    if (!raft_peers_is_up(watch->config.peers, node)) {
        path_watch_suspect(watch->config.rpc, node);
    }
}

static void handle_report(struct rpc_request *rpc, void *context)
{
    const Gabion__ReportNodesRequest *request =
        (const void *)rpc_request_message(rpc);
    struct node_watch *watch = context;
    const struct node_watch_config *config = &watch->config;
    struct raft_view view = { .is_leader = false };
    Gabion__ReportNodesReply reply;

    gabion__report_nodes_reply__init(&reply);
    if (request->cluster != config->cluster) {
        reply.error = ESTALE;
    } else if (request->shard >= SHARDS_MAX ||
               request->n_unresponsive > CHECKS_MAX) {
        reply.error = EINVAL;
    } else if (config->view(config->context, request->shard, &view) != 0 ||
               !view.is_leader) {
        reply.error = view.leader_node != 0 ? EREMCHG : EAGAIN;
        reply.leader = view.leader_node;
    } else {
        config->started(config->context, request->started);
        for (size_t i = 0; i < request->n_unresponsive; i++) {
            examine(watch, request->unresponsive[i]);
        }
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

void node_watch_bind(struct node_watch *watch, struct rpc_bindings *bindings)
{
    RPC_BIND_ALL(bindings, RPCS_OF_NODE_WATCH, watch);
}

/* --------------------------------------------------------------- every node */

/* Wait for the call, and clear it. */
static bool has_replied(struct rpc_queue *queue,
                        struct rpc_call *call,
                        uint32_t node)
{
    bool is_up;

    while (!call->is_finished) {
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    is_up = call->rc == 0 &&
            ((const Gabion__NodeStatsReply *)call->reply)->node == node;
    rpc_call_clear(call);
    return is_up;
}

static void check_successors(struct node_watch *watch,
                             struct rpc_queue *queue,
                             const struct cluster_map *map)
{
    const Gabion__NodeStatsRequest request =
        NODE_STATS_REQUEST(.cluster = map->id, .instance_only = true);
    struct topology_walk walk = topology_walk_from(map, watch->config.node);
    /* A node that reaches no leader may be the cause, and checks no further. */
    size_t n_wanted = watch->calls.results[0].rc == 0
                          ? MIN(watch->n_unresponsive + 1, CHECKS_MAX)
                          : 1;
    struct rpc_call calls[CHECKS_MAX];
    const struct cluster_node *node;
    size_t n = 0;

    while (n < n_wanted && (node = topology_walk_next(&walk)) != nullptr) {
        struct rpc_peer *peer;

        if (rpc_client_node(watch->config.rpc, node->id, node->address,
                            &peer) == 0) {
            calls[n] =
                (struct rpc_call){ RPC_CALL(rpc_block_node_stats, &request),
                                   .deadline_ms = clock_mono_ms() + CALL_MS };
            rpc_call_start(queue, peer, &calls[n]);
            watch->unresponsive[n++] = node->id;
        }
    }
    watch->n_unresponsive = n;
    while (n-- > 0) {
        if (has_replied(queue, &calls[n], watch->unresponsive[n])) {
            watch->n_unresponsive = n;
        }
    }
}

/* shard_round.prepare */
static ProtobufCMessage *prepare_report(void *context, uint32_t shard)
{
    struct node_watch *watch = context;
    Gabion__ReportNodesRequest *request = &watch->request;

    *request =
        REPORT_NODES_REQUEST(.cluster = watch->config.cluster, .shard = shard,
                             .started = watch->knows_start[shard]
                                            ? 0
                                            : watch->config.node,
                             .n_unresponsive =
                                 shard == 0 ? watch->n_unresponsive : 0,
                             .unresponsive = watch->unresponsive);
    return request->started != 0 || request->n_unresponsive > 0 ? &request->base
                                                                : nullptr;
}

/* The replica after `node`, or the first. */
static uint32_t next_replica(const struct cluster_shard *shard, uint32_t node)
{
    for (size_t i = 1; i < shard->n_replicas; i++) {
        if (shard->replicas[i - 1] == node) {
            return shard->replicas[i];
        }
    }
    return shard->replicas[0];
}

/* One slow attempt ends a search, so the next one must begin elsewhere. */
static void report(struct node_watch *watch, const struct cluster_map *map)
{
    const struct shard_round round = { .method = &rpc_cluster_report_nodes,
                                       .attempt_ms = CALL_MS,
                                       .search_ms = SEARCH_MS,
                                       .prepare = prepare_report,
                                       .context = watch };

    watch->n_rounds++;
    watch->calls.map = map;
    shard_calls_run(&watch->calls, &round);
    for (size_t i = 0; i < map->n_shards; i++) {
        struct shard_result *result = &watch->calls.results[i];

        if (result->rc == 0) {
            watch->knows_start[i] = true;
        } else if (result->rc != -EAGAIN ||
                   watch->n_rounds % PATIENT_ROUNDS == 0) {
            result->node = next_replica(&map->shards[i], result->node);
        }
    }
}

/* worker_step */
static int64_t step(void *context)
{
    struct node_watch *watch = context;
    struct cluster_map *map = watch->config.map(watch->config.context);
    struct rpc_queue *queue = topology_is_large(map)
                                  ? rpc_client_thread_queue(watch->config.rpc)
                                  : nullptr;

    if (queue != nullptr) {
        check_successors(watch, queue, map);
        report(watch, map);
        raft_peers_trim(watch->config.peers);
    }
    cluster_map_unref(map);
    return PERIOD_MS;
}

/* --------------------------------------------------------------- life cycle */

/* shard_calls.should_abort */
static bool is_stopping(void *context)
{
    return worker_is_stopping(context);
}

int node_watch_new(const struct node_watch_config *config,
                   struct node_watch **ret_watch)
{
    struct node_watch *watch = calloc(1, sizeof *watch);

    if (watch == nullptr) {
        return -ENOMEM;
    }
    watch->config = *config;
    watch->calls.rpc = config->rpc;
    watch->calls.should_abort = is_stopping;
    watch->calls.context = &watch->worker;
    *ret_watch = watch;
    return 0;
}

int node_watch_start(struct node_watch *watch)
{
    return worker_start_shared(&watch->worker, "node-watch", step, watch, 0);
}

void node_watch_stop(struct node_watch *watch)
{
    worker_stop(&watch->worker);
}

void node_watch_free(struct node_watch *watch)
{
    if (watch != nullptr) {
        shard_calls_close(&watch->calls);
        free(watch);
    }
}
