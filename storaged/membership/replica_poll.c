#include "storaged/membership/replica_poll.h"

#include <assert.h>
#include <errno.h>

#include "common/clock.h"

constexpr int CALL_DEADLINE_MS = 2000;
constexpr int STOP_CHECK_MS = 100;

struct round {
    const struct replica_poll *poll; /* borrowed */
    struct rpc_call calls[REPLICA_POLL_MAX];
    bool is_in_flight[REPLICA_POLL_MAX];
    size_t n_in_flight;
    bool should_abort; /* further replies are ignored */
};

static void call_done(struct rpc_call *call)
{
    struct round *round = call->context;
    size_t place = (size_t)(call - round->calls);

    if (!round->should_abort) {
        round->should_abort =
            round->poll->receive(round->poll->context, place, call);
    }
    round->is_in_flight[place] = false;
    round->n_in_flight--;
}

/* A replica without a usable address counts as one that does not reply. */
static void start_call(struct round *round,
                       const struct replica_set *set,
                       struct rpc_queue *queue,
                       size_t place)
{
    const struct cluster_node *node = cluster_map_node(
        set->map, set->map->shards[set->shard].replicas[place]);
    struct rpc_peer *peer;

    if (node == nullptr ||
        rpc_client_node(set->rpc, node->id, node->address, &peer) != 0) {
        return;
    }
    round->calls[place] = (struct rpc_call){
        .method = round->poll->method,
        .lane = RPC_CONTROL,
        .request = round->poll->request,
        .deadline_ms = clock_mono_ms() + CALL_DEADLINE_MS,
        .done = call_done,
        .context = round,
    };
    round->is_in_flight[place] = true;
    round->n_in_flight++;
    rpc_call_start(queue, peer, &round->calls[place]);
}

int replica_poll_run(const struct replica_set *set,
                     const struct replica_poll *poll)
{
    size_t n = set->map->shards[set->shard].n_replicas;
    struct rpc_queue *queue = rpc_client_thread_queue(set->rpc);
    struct round round = { .poll = poll };

    assert(n <= REPLICA_POLL_MAX);
    if (queue == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        start_call(&round, set, queue, i);
    }
    while (round.n_in_flight > 0) {
        (void)rpc_queue_wait(queue, clock_mono_ms() + STOP_CHECK_MS);
        round.should_abort =
            round.should_abort || set->is_stopping(set->context);
        for (size_t i = 0; round.should_abort && i < n; i++) {
            if (round.is_in_flight[i]) {
                rpc_call_cancel(&round.calls[i]);
            }
        }
    }
    for (size_t i = 0; i < n; i++) {
        rpc_call_clear(&round.calls[i]);
    }
    return set->is_stopping(set->context) ? -ECANCELED : 0;
}
