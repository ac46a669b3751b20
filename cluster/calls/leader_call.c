/* The loop in which nodes and commands look for the leader of a shard. It runs
 * one search for leader_call_run(), and one search per shard for a round of
 * shard_calls_run(), all on the calling thread.
 *
 *     RESTING ──start()──▶ CALLING ──take_reply()──▶ OVER
 *        ▲                    │
 *        └─────try_next()─────┘
 *
 * A search begins at rest, and is due at once. run_searches() has advance()
 * pass it to start(), which sends the request to the presumed leader, or else
 * to the first replica. The thread then waits on its RPC queue. When the RPC
 * has finished, take_reply() examines it. Any reply but EREMCHG ends the
 * search, even if it reports an error, and finish() stores it for the caller.
 *
 * What can go wrong:
 *
 * - The node does not lead, and replies EREMCHG. try_next() chooses the leader
 *   that the reply names, or else the next replica (leader_search.h). An
 *   election may be in progress, so rest_ms() spaces the attempts.
 * - The node is unreachable, does not reply in time, does not know the method,
 *   or is missing from the map. The search continues with the next replica.
 *   The first node may have executed the request nevertheless, so a request
 *   must be safe to repeat.
 * - A node rejects the caller's identity, or memory runs out. Another replica
 *   would not help, so the search ends with that error.
 * - The time is over. The search ends with -EHOSTUNREACH, which leaves open
 *   whether the request was executed. A single call cuts its last attempt
 *   short at the deadline. A round gives every attempt its full time, and
 *   makes at least one for each shard.
 * - The caller aborts, and the search ends with -ECANCELED. A single call
 *   checks for that before each attempt. A round checks while it waits, and
 *   cancels its RPCs.
 *
 * No RPC is in flight when the loop returns, because the searches are on the
 * stack. The client library follows the same order of nodes, but its threads
 * share what they learn: see client/meta/meta_call.c. */
#include "cluster/calls/leader_call.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/leader_search.h"
#include "common/clock.h"

constexpr int ATTEMPT_MS = 1000;
constexpr int REST_MS = 50;
constexpr int ROUND_REST_MS = 20;

/* More hints in a row may be a circle of former leaders. */
constexpr unsigned PROMPT_HINTS = 2;

/* The nodes may be far from each other, which a caller cannot measure. A single
 * call therefore gives an attempt twice the time after a timeout. */
constexpr unsigned DOUBLINGS_MAX = 2;

enum search_state {
    SEARCH_RESTING,
    SEARCH_CALLING,
    SEARCH_OVER,
};

/* The search for the leader of one shard. */
struct search {
    enum search_state state;
    uint32_t shard;
    struct shard_result *result; /* borrowed; its node is the next to call */
    struct leader_search order;
    unsigned n_failed;    /* attempts */
    unsigned n_hints;     /* that it has followed in a row */
    unsigned n_doublings; /* of the time limit of an attempt */
    int64_t due_ms;       /* the end of the rest */
    struct rpc_call rpc;
};

/* What the searches of one loop share. */
struct run {
    struct leader_call call; /* with `deadline_ms` and `attempt_ms` set */
    const struct shard_round *round; /* borrowed; NULL: a single call */
    struct rpc_queue *queue;         /* borrowed; NULL: out of memory */
    bool is_aborted;
};

/* ---------------------------------------------------------------- messages */

/* The offset of the field `name` in a message. The field must exist. */
static size_t offset_of(const ProtobufCMessage *message, const char *name)
{
    const ProtobufCFieldDescriptor *found =
        protobuf_c_message_descriptor_get_field_by_name(message->descriptor,
                                                        name);

    assert(found != nullptr);
    return found->offset;
}

static const void *field(const ProtobufCMessage *message, const char *name)
{
    return (const char *)message + offset_of(message, name);
}

void leader_call_set_cluster(ProtobufCMessage *request, uint64_t cluster)
{
    memcpy((char *)request + offset_of(request, "cluster"), &cluster,
           sizeof cluster);
}

void leader_call_address(ProtobufCMessage *request,
                         const struct cluster_map *map,
                         uint32_t shard)
{
    leader_call_set_cluster(request, map->id);
    memcpy((char *)request + offset_of(request, "shard"), &shard, sizeof shard);
}

uint32_t leader_call_hint(const ProtobufCMessage *reply)
{
    return *(const uint32_t *)field(reply, "leader");
}

int leader_call_error(const ProtobufCMessage *reply, const char **ret_detail)
{
    int32_t error = *(const int32_t *)field(reply, "error");

    if (ret_detail != nullptr) {
        *ret_detail = *(char *const *)field(reply, "detail");
    }
    return error >= 0 && error < 4096 ? error : EPROTO;
}

/* ---------------------------------------------------------------- the loop */

/* Takes over `reply`, which may be NULL. */
static void finish(struct search *search, int rc, ProtobufCMessage *reply)
{
    assert(search->state != SEARCH_OVER && rc != -EREMCHG);
    protobuf_c_message_free_unpacked(search->result->reply, nullptr);
    search->result->rc = rc;
    search->result->reply = reply;
    search->state = SEARCH_OVER;
}

static bool should_abort(const struct run *run)
{
    return run->call.should_abort != nullptr &&
           run->call.should_abort(run->call.context);
}

/* The pause before the next attempt. */
static int64_t rest_ms(const struct run *run,
                       const struct search *search,
                       bool follows_hint)
{
    if (run->round != nullptr) {
        return search->n_failed > 2 ? ROUND_REST_MS : 0;
    }
    return follows_hint && search->n_hints <= PROMPT_HINTS ? 0 : REST_MS;
}

/* An attempt has failed with `rc`. Continue with the node `hint` or, if that is
 * 0, with the next replica. */
static void try_next(const struct run *run,
                     struct search *search,
                     int rc,
                     uint32_t hint)
{
    assert(rc < 0 && (hint == 0 || rc == -EREMCHG));
    if (rc == -EACCES || rc == -ENOMEM) {
        finish(search, rc, nullptr);
    } else if (run->is_aborted || clock_mono_ms() >= run->call.deadline_ms) {
        finish(search, run->is_aborted ? -ECANCELED : -EHOSTUNREACH, nullptr);
    } else {
        bool follows_hint = leader_search_advance(
            &search->order, &run->call.map->shards[search->shard], hint);

        search->result->node = search->order.node;
        search->n_failed++;
        search->n_hints = follows_hint ? search->n_hints + 1 : 0;
        search->due_ms = clock_mono_ms() + rest_ms(run, search, follows_hint);
        search->state = SEARCH_RESTING;
    }
}

/* Fill in the RPC of the next attempt, or end the search if none is wanted. */
static void prepare(const struct run *run, struct search *search)
{
    const struct shard_round *round = run->round;
    struct rpc_call *rpc = &search->rpc;

    *rpc = (struct rpc_call){ .method = run->call.method,
                              .lane = RPC_CONTROL,
                              .request = run->call.request,
                              .deadline_ms =
                                  clock_mono_ms() + (run->call.attempt_ms
                                                     << search->n_doublings) };
    if (round != nullptr && round->request != nullptr) {
        leader_call_address(round->request, run->call.map, search->shard);
    } else if (round != nullptr) {
        rpc->request = round->prepare(round->context, search->shard);
        search->state = rpc->request != nullptr ? SEARCH_RESTING : SEARCH_OVER;
    } else if (clock_mono_ms() >= run->call.deadline_ms) {
        finish(search, -EHOSTUNREACH, nullptr);
    } else if (should_abort(run)) {
        finish(search, -ECANCELED, nullptr);
    } else {
        rpc->deadline_ms = MIN(rpc->deadline_ms, run->call.deadline_ms);
    }
}

static void start(const struct run *run, struct search *search)
{
    const struct cluster_map *map = run->call.map;
    const struct cluster_node *node;
    struct rpc_peer *peer = nullptr;
    int rc = -EHOSTUNREACH;

    assert(search->state == SEARCH_RESTING && search->rpc.reply == nullptr);
    prepare(run, search);
    search->order.node = search->result->node;
    search->result->node =
        leader_search_node(&search->order, &map->shards[search->shard]);
    if (search->state == SEARCH_OVER) {
        return;
    }
    assert(search->rpc.request->descriptor == run->call.method->request_type);
    node = cluster_map_node(map, search->result->node);
    if (run->queue == nullptr) {
        rc = -ENOMEM;
    } else if (node != nullptr) {
        rc = rpc_client_node(run->call.rpc, node->id, node->address, &peer);
    }
    if (rc != 0) {
        try_next(run, search, rc, 0);
        return;
    }
    search->state = SEARCH_CALLING;
    rpc_call_start(run->queue, peer, &search->rpc);
}

static void take_reply(const struct run *run, struct search *search)
{
    struct rpc_call *rpc = &search->rpc;
    int rc = rpc->rc != 0 ? rpc->rc : -leader_call_error(rpc->reply, nullptr);
    /* The replies of a round that does not search may have no `leader`. */
    bool has_hint =
        rpc->rc == 0 && (run->round == nullptr || run->round->search_ms > 0);

    assert(search->state == SEARCH_CALLING && rpc->is_finished);
    if (rpc->rc == 0 && rc != -EREMCHG) {
        finish(search, rc, rpc_call_take_reply(rpc));
    } else {
        if (rc == -ETIMEDOUT && run->round == nullptr) {
            search->n_doublings = MIN(search->n_doublings + 1, DOUBLINGS_MAX);
        }
        try_next(run, search, rc, has_hint ? leader_call_hint(rpc->reply) : 0);
    }
    rpc_call_clear(rpc);
}

/* Returns whether the search goes on. */
static bool advance(const struct run *run, struct search *search)
{
    if (search->state == SEARCH_CALLING && search->rpc.is_finished) {
        take_reply(run, search);
    } else if (search->state == SEARCH_CALLING && run->is_aborted) {
        rpc_call_cancel(&search->rpc);
    }
    if (search->state == SEARCH_RESTING && clock_mono_ms() >= search->due_ms) {
        start(run, search);
    }
    return search->state != SEARCH_OVER;
}

static void run_searches(struct run *run, struct search *searches, size_t n)
{
    assert(run->round != nullptr || n == 1);
    run->queue = rpc_client_thread_queue(run->call.rpc);
    for (;;) {
        bool goes_on = false;

        for (size_t i = 0; i < n; i++) {
            goes_on |= advance(run, &searches[i]);
        }
        if (!goes_on) {
            return;
        }
        assert(run->queue != nullptr); /* or start() has ended all searches */
        if (run->round == nullptr) {
            bool rests = searches->state == SEARCH_RESTING;

            (void)rpc_queue_wait(run->queue,
                                 rests ? searches->due_ms : INT64_MAX);
        } else if (rpc_queue_wait(run->queue,
                                  clock_mono_ms() + ROUND_REST_MS) != 0) {
            run->is_aborted |= should_abort(run);
        }
    }
}

/* --------------------------------------------------------------- interface */

int leader_call_run(const struct leader_call *call,
                    ProtobufCMessage **ret_reply)
{
    struct shard_result result = { .node = call->first_node };
    struct search search = { .shard = call->shard, .result = &result };
    struct run run = { .call = *call };

    if (call->deadline_ms == 0) {
        run.call.deadline_ms = clock_mono_ms() + call->timeout_ms;
    }
    run.call.attempt_ms = call->attempt_ms != 0 ? call->attempt_ms : ATTEMPT_MS;
    run_searches(&run, &search, 1);
    assert(result.reply != nullptr || result.rc != 0);
    if (call->replier != nullptr) {
        *call->replier = result.reply != nullptr ? result.node : 0;
    }
    *ret_reply = result.reply;
    return result.reply != nullptr ? 0 : result.rc;
}

void shard_calls_run(struct shard_calls *calls, const struct shard_round *round)
{
    struct run run = {
        .call = { .rpc = calls->rpc,
                  .map = calls->map,
                  .method = round->method,
                  .request = round->request,
                  .deadline_ms = clock_mono_ms() + round->search_ms,
                  .attempt_ms = round->attempt_ms,
                  .should_abort = calls->should_abort,
                  .context = calls->context },
        .round = round,
    };
    struct search searches[SHARDS_MAX];

    assert(round->request != nullptr || round->prepare != nullptr);
    for (uint32_t i = 0; i < calls->map->n_shards; i++) {
        searches[i] =
            (struct search){ .shard = i, .result = &calls->results[i] };
    }
    run_searches(&run, searches, calls->map->n_shards);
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
        if (result->reply != nullptr) {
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
        protobuf_c_message_free_unpacked(calls->results[i].reply, nullptr);
        calls->results[i].reply = nullptr;
    }
}
