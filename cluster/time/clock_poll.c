#include "cluster/time/clock_poll.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/time/clock_vote.h"
#include "common/clock.h"
#include "proto/stubs.pb-c.h"

#define NS_PER_MS INT64_C(1000000)

/* Calls are cancelled before this deadline. A timeout would count against a
 * node that is merely too slow for a measurement. */
#define DEADLINE_MS 10000

/* Later times, after the year 2223, could overflow. */
#define TIME_NS_MAX INT64_C(8000000000000000000)

/* The request to one node. The readings are relative to clock_boot_ns(). */
struct query {
    struct rpc_call call;
    bool is_open;
    int64_t sent_ns;
    struct clock_reading wall;
    struct clock_reading agreed;
};

/* `time_ns` was read at some moment between `sent_ns` and now. */
static struct clock_reading to_reading(int64_t time_ns, int64_t sent_ns)
{
    int64_t half_ns = (clock_boot_ns() - sent_ns) / 2;

    if (time_ns <= 0 || time_ns > TIME_NS_MAX ||
        2 * half_ns > CLOCK_POLL_MS * NS_PER_MS) {
        return (struct clock_reading){ .is_known = false };
    }
    return (struct clock_reading){ true, time_ns - sent_ns - half_ns, half_ns };
}

static struct clock_reading read_own(void)
{
    int64_t before_ns = clock_boot_ns();

    return to_reading(clock_local_ns(), before_ns);
}

/* rpc_call.done */
static void take_reply(struct rpc_call *call)
{
    const Gabion__NodeStatsReply *reply = (const void *)call->reply;
    struct query *query = call->context;

    if (call->rc == 0 && reply->error == 0) {
        query->wall = to_reading(reply->now_ns, query->sent_ns);
        query->agreed = to_reading(reply->agreed_ns, query->sent_ns);
    }
    query->is_open = false;
}

static void await_reply(struct rpc_queue *queue,
                        struct query *query,
                        int64_t until_ms)
{
    while (query->is_open && rpc_queue_wait(queue, until_ms) == 0) {
    }
    if (query->is_open) {
        rpc_call_cancel(&query->call);
    }
    while (query->is_open) {
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    rpc_call_clear(&query->call);
}

/* Query `n` nodes at once. `queries` is zeroed. */
static void run_queries(const struct clock_poll *poll,
                        uint64_t cluster,
                        const struct cluster_node *nodes,
                        struct query *queries,
                        size_t n)
{
    struct rpc_queue *queue = rpc_client_thread_queue(poll->rpc);
    Gabion__NodeStatsRequest request =
        NODE_STATS_REQUEST(.cluster = cluster, .clock_only = true);
    int64_t start_ms = clock_mono_ms();
    struct rpc_peer *peer;

    for (size_t i = 0; i < n && queue != NULL; i++) {
        if (nodes[i].id == poll->self) {
            queries[i].wall = read_own();
        } else if (rpc_client_node(poll->rpc, nodes[i].id, nodes[i].address,
                                   &peer) == 0) {
            queries[i].call = (struct rpc_call){
                RPC_CALL(rpc_block_node_stats, &request),
                .lane = RPC_CONTROL,
                .deadline_ms = start_ms + DEADLINE_MS,
                .done = take_reply,
                .context = &queries[i],
            };
            queries[i].is_open = true;
            queries[i].sent_ns = clock_boot_ns();
            rpc_call_start(queue, peer, &queries[i].call);
        }
    }
    for (size_t i = 0; i < n; i++) {
        await_reply(queue, &queries[i], start_ms + CLOCK_POLL_MS);
    }
}

/* The first choice is the preferred leader of shard 0, to which a client is
 * connected anyway. */
static struct clock_reading query_source(const struct clock_poll *poll,
                                         const struct cluster_map *map)
{
    const struct cluster_node *node = cluster_map_node(
        map, poll->source != 0 ? poll->source : map->shards[0].replicas[0]);
    struct query query = { .is_open = false };

    if (node != NULL) {
        run_queries(poll, map->id, node, &query, 1);
    }
    return query.agreed;
}

/* A client that reaches too few nodes for a vote takes the result of any. */
static int query_all(struct clock_poll *poll,
                     const struct cluster_map *map,
                     struct clock_reading *ret_agreed)
{
    struct query *queries = calloc(map->n_nodes, sizeof *queries);
    struct clock_reading *readings = calloc(map->n_nodes, sizeof *readings);
    struct clock_reading relayed = { .is_known = false };
    struct clock_vote vote;
    int rc = -ENOMEM;

    if (queries != NULL && readings != NULL) {
        run_queries(poll, map->id, map->nodes, queries, map->n_nodes);
        for (size_t i = 0; i < map->n_nodes; i++) {
            readings[i] = queries[i].wall;
            if (poll->self == 0 && queries[i].agreed.is_known) {
                poll->source = map->nodes[i].id;
                relayed = queries[i].agreed;
            }
        }
        rc = clock_vote_count(map, readings, &vote);
        *ret_agreed = rc == 0 ? vote.median : relayed;
    }
    free(readings);
    free(queries);
    return rc == -EHOSTUNREACH && relayed.is_known ? 0 : rc;
}

int clock_poll_run(struct clock_poll *poll,
                   const struct cluster_map *map,
                   int64_t *ret_boot_ns)
{
    struct clock_reading agreed = { .is_known = false };
    struct clock_reading own;
    bool is_same;
    int rc;

    if (poll->self == 0) {
        agreed = query_source(poll, map);
    }
    rc = agreed.is_known ? 0 : query_all(poll, map, &agreed);
    if (rc != 0) {
        return rc;
    }
    own = read_own();
    is_same = own.is_known &&
              llabs(own.offset_ns - agreed.offset_ns) <= agreed.error_ns;
    *ret_boot_ns = is_same ? own.offset_ns : agreed.offset_ns;
    return 0;
}
