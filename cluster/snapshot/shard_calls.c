#include "cluster/snapshot/shard_calls.h"

#include <errno.h>
#include <inttypes.h>

#include "cluster/calls/leader_call.h"
#include "cluster/calls/leader_search.h"
#include "common/clock.h"

#define REST_MS 20 /* between the attempts for a shard, after the second */

enum search_state {
    SEARCH_RESTING,
    SEARCH_CALLING,
    SEARCH_OVER,
};

/* One shard's part of a round. */
struct search {
    enum search_state state;
    uint32_t shard;
    size_t n_attempts;
    struct leader_search leader;
    int64_t due_ms;
    struct rpc_call call;
};

struct run {
    struct shard_calls *calls;       /* borrowed */
    const struct shard_round *round; /* borrowed */
    struct rpc_queue *queue;         /* borrowed; NULL: out of memory */
    int64_t end_ms;                  /* no attempt is repeated later */
    bool is_aborted;
};

/* Takes over `reply`, which may be NULL. */
static void finish(const struct run *run,
                   struct search *search,
                   int rc,
                   ProtobufCMessage *reply)
{
    struct shard_result *result = &run->calls->results[search->shard];

    protobuf_c_message_free_unpacked(result->reply, NULL);
    result->rc = rc;
    result->reply = reply;
    search->state = SEARCH_OVER;
}

/* Continue with the node `hint` or, if that is 0, with the next replica. */
static void try_next(const struct run *run,
                     struct search *search,
                     uint32_t hint)
{
    const struct cluster_shard *place = &run->calls->map->shards[search->shard];
    uint32_t *node = &run->calls->results[search->shard].node;

    if (run->is_aborted || clock_mono_ms() >= run->end_ms) {
        finish(run, search, run->is_aborted ? -ECANCELED : -EHOSTUNREACH, NULL);
        return;
    }
    (void)leader_search_advance(&search->leader, place, hint);
    *node = search->leader.node;
    search->state = SEARCH_RESTING;
    search->due_ms = ++search->n_attempts > 2 ? clock_mono_ms() + REST_MS : 0;
}

/* rpc_call.done */
static void ignore(struct rpc_call *call)
{
    (void)call;
}

static void start(const struct run *run, struct search *search)
{
    const struct shard_round *round = run->round;
    const struct cluster_map *map = run->calls->map;
    uint32_t *id = &run->calls->results[search->shard].node;
    ProtobufCMessage *request = round->request;
    const struct cluster_node *node;
    struct rpc_peer *peer;

    if (request != NULL) {
        leader_call_address(request, map, search->shard);
    } else {
        request = round->prepare(round->context, search->shard);
    }
    search->leader.node = *id;
    *id = leader_search_node(&search->leader, &map->shards[search->shard]);
    node = cluster_map_node(map, *id);
    if (request == NULL) {
        search->state = SEARCH_OVER;
    } else if (run->queue == NULL) {
        finish(run, search, -ENOMEM, NULL);
    } else if (node == NULL || rpc_client_node(run->calls->rpc, node->id,
                                               node->address, &peer) != 0) {
        try_next(run, search, 0);
    } else {
        search->state = SEARCH_CALLING;
        search->call = (struct rpc_call){ .method = round->method,
                                          .lane = RPC_CONTROL,
                                          .request = request,
                                          .deadline_ms = clock_mono_ms() +
                                                         round->attempt_ms,
                                          .done = ignore };
        rpc_call_start(run->queue, peer, &search->call);
    }
}

static void take_reply(const struct run *run, struct search *search)
{
    struct rpc_call *call = &search->call;
    int rc = call->rc != 0 ? call->rc : -leader_call_error(call->reply, NULL);

    if (call->rc == 0 ? rc != -EREMCHG : rc == -EACCES || rc == -ENOMEM) {
        finish(run, search, rc, rpc_call_take_reply(call));
    } else {
        try_next(run, search,
                 call->rc == 0 && run->round->search_ms > 0
                     ? leader_call_hint(call->reply)
                     : 0);
    }
    rpc_call_clear(call);
}

/* Returns whether the search goes on. */
static bool advance(const struct run *run, struct search *search)
{
    if (search->state == SEARCH_CALLING && search->call.is_finished) {
        take_reply(run, search);
    } else if (search->state == SEARCH_CALLING && run->is_aborted) {
        rpc_call_cancel(&search->call);
    }
    if (search->state == SEARCH_RESTING && clock_mono_ms() >= search->due_ms) {
        start(run, search);
    }
    return search->state != SEARCH_OVER;
}

void shard_calls_run(struct shard_calls *calls, const struct shard_round *round)
{
    struct run run = { .calls = calls,
                       .round = round,
                       .queue = rpc_client_thread_queue(calls->rpc),
                       .end_ms = clock_mono_ms() + round->search_ms };
    struct search searches[SHARDS_MAX] = { 0 };

    for (;;) {
        bool goes_on = false;

        for (uint32_t i = 0; i < calls->map->n_shards; i++) {
            searches[i].shard = i;
            goes_on |= advance(&run, &searches[i]);
        }
        if (!goes_on) {
            return;
        }
        if (rpc_queue_wait(run.queue, clock_mono_ms() + REST_MS) != 0) {
            run.is_aborted |= calls->should_abort != NULL &&
                              calls->should_abort(calls->context);
        }
    }
}

int shard_calls_check(const struct shard_calls *calls,
                      int ignored,
                      struct errmsg *msg)
{
    for (uint32_t i = 0; i < calls->map->n_shards; i++) {
        const struct shard_result *result = &calls->results[i];
        const char *detail = "";

        if (result->rc == 0 || result->rc == ignored) {
            continue;
        }
        if (result->reply != NULL) {
            (void)leader_call_error(result->reply, &detail);
        }
        if (result->rc == -EHOSTUNREACH) {
            errmsg_set(msg,
                       "shard %" PRIu32
                       " has no leader: a quorum of its replicas must be up, "
                       "see gabion status",
                       i);
        } else {
            errmsg_set(msg, "shard %" PRIu32 ": %s", i,
                       *detail != '\0' ? detail : err_text(result->rc));
        }
        return result->rc;
    }
    return 0;
}

void shard_calls_close(struct shard_calls *calls)
{
    for (size_t i = 0; i < SHARDS_MAX; i++) {
        protobuf_c_message_free_unpacked(calls->results[i].reply, NULL);
        calls->results[i].reply = NULL;
    }
}
