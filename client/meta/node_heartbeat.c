#include "client/meta/node_heartbeat.h"

#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "proto/validate.h"

/* The RPC to one node. */
struct node_call {
    struct rpc_call rpc;
    Gabion__NodeHeartbeatRequest request;
    size_t first; /* in the round's `requests` and `order` */
};

/* The heartbeats, grouped by node. */
struct round {
    struct meta_caller *caller;                     /* borrowed */
    struct meta_heartbeat *beats;                   /* borrowed */
    struct shard_target targets[SHARDS_MAX];        /* of `beats` */
    size_t order[SHARDS_MAX];                       /* indices into `beats` */
    Gabion__HeartbeatRequest *requests[SHARDS_MAX]; /* borrowed, by `order` */
    struct node_call calls[SHARDS_MAX];
    size_t n_calls;
};

static void group_by_node(struct round *round, size_t n)
{
    bool is_grouped[SHARDS_MAX] = { false };
    size_t n_grouped = 0;

    for (size_t i = 0; i < n; i++) {
        struct node_call *call = &round->calls[round->n_calls];

        if (is_grouped[i]) {
            continue;
        }
        round->n_calls++;
        call->first = n_grouped;
        for (size_t j = i; j < n; j++) {
            if (round->targets[j].node == round->targets[i].node) {
                is_grouped[j] = true;
                round->order[n_grouped] = j;
                round->requests[n_grouped++] = &round->beats[j].request;
            }
        }
        gabion__node_heartbeat_request__init(&call->request);
        call->request.cluster = round->beats[i].request.cluster;
        call->request.shard = &round->requests[call->first];
        call->request.n_shard = n_grouped - call->first;
    }
}

static void finished(struct rpc_call *rpc)
{
    (void)rpc; /* the sender polls is_finished */
}

static void run_calls(struct round *round,
                      struct rpc_queue *queue,
                      int64_t deadline_ms)
{
    for (size_t i = 0; i < round->n_calls; i++) {
        struct node_call *call = &round->calls[i];

        call->rpc = (struct rpc_call){
            .method = "/gabion.Meta/NodeHeartbeat",
            .lane = RPC_CONTROL,
            .request = &call->request.base,
            .reply_type = &gabion__node_heartbeat_reply__descriptor,
            .deadline_ms = deadline_ms,
            .done = finished,
        };
        rpc_call_start(queue, round->targets[round->order[call->first]].peer,
                       &call->rpc);
    }
    for (size_t i = 0; i < round->n_calls; i++) {
        while (!round->calls[i].rpc.is_finished) {
            (void)rpc_queue_wait(queue, clock_mono_ms() + META_PATIENCE_MS);
        }
    }
}

/* Update the leader cache, and take over `*reply` if it is a success. */
static void take_reply(struct round *round,
                       size_t index,
                       Gabion__HeartbeatReply **reply)
{
    struct shard_routes *routes = round->caller->routes;
    struct meta_heartbeat *beat = &round->beats[index];
    int32_t error = (*reply)->error;

    if (error == EREMCHG) {
        (void)shard_routes_not_leader(routes, &round->targets[index],
                                      (*reply)->leader);
        return;
    }
    shard_routes_replied(routes, &round->targets[index]);
    if (error == 0) {
        beat->rc = 0;
        beat->reply = *reply;
        *reply = NULL; /* protobuf-c skips it when it frees the rest */
    }
}

static void conclude(struct round *round, struct node_call *call)
{
    Gabion__NodeHeartbeatReply *reply = (void *)call->rpc.reply;
    size_t n = call->request.n_shard;

    for (size_t i = 0; i < n; i++) {
        size_t index = round->order[call->first + i];

        if (call->rpc.rc == 0 && reply->n_shard == n) {
            take_reply(round, index, &reply->shard[i]);
        } else if (meta_call_is_unresponsive(call->rpc.rc,
                                             &round->targets[index])) {
            shard_routes_failed(round->caller->routes, &round->targets[index]);
        }
    }
    rpc_call_clear(&call->rpc);
}

void node_heartbeat_send(struct meta_caller *caller,
                         struct meta_heartbeat *beats,
                         size_t n,
                         int64_t deadline_ms)
{
    struct rpc_queue *queue = rpc_client_thread_queue(caller->rpc);
    struct round *round = queue != NULL ? calloc(1, sizeof *round) : NULL;

    for (size_t i = 0; i < n; i++) {
        beats[i].rc = -EAGAIN;
        beats[i].reply = NULL;
    }
    if (round == NULL) {
        return;
    }
    round->caller = caller;
    round->beats = beats;
    for (size_t i = 0; i < n; i++) {
        shard_routes_pick(caller->routes, beats[i].request.shard,
                          &round->targets[i]);
    }
    group_by_node(round, n);
    run_calls(round, queue, deadline_ms);
    for (size_t i = 0; i < round->n_calls; i++) {
        conclude(round, &round->calls[i]);
    }
    free(round);
}
