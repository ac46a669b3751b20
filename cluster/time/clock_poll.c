#include "cluster/time/clock_poll.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/map/id_list.h"
#include "cluster/map/topology.h"
#include "cluster/time/clock_vote.h"
#include "common/clock.h"
#include "common/rpc_address.h"
#include "proto/stubs.pb-c.h"

constexpr int64_t NS_PER_MS = 1000000;

/* Calls are cancelled before this deadline. A timeout would count against a
 * node that is merely too slow for a measurement. */
constexpr int DEADLINE_MS = 10000;

/* Later times, after the year 2223, could overflow. */
constexpr int64_t TIME_NS_MAX = 8000000000000000000;

/* The nodes in the two samples of a large cluster, including the caller. */
constexpr unsigned SAMPLE_SMALL = TOPOLOGY_FAN_OUT + 1;
constexpr unsigned SAMPLE_WIDE = TOPOLOGY_SMALL_MAX + 1;

/* While a cluster starts, few nodes reply. A node therefore widens its sample
 * for lack of replies only after so many failures. */
constexpr unsigned FAILURES_TOLERATED = 4;

/* The request to one node. The readings are relative to clock_boot_ns(). */
struct query {
    struct rpc_call call;
    bool is_open;
    int64_t sent_ns;
    struct clock_reading wall;
    struct clock_reading agreed;
    struct clock_reading expiry;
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
        query->expiry = to_reading(reply->expiry_ns, query->sent_ns);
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
static void run_queries(struct clock_poll *poll,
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

    for (size_t i = 0; i < n && queue != nullptr; i++) {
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
        const struct clock_reading *expiry = &queries[i].expiry;

        await_reply(queue, &queries[i], start_ms + CLOCK_POLL_MS);
        if (expiry->is_known) { /* errors must not add up from node to node */
            poll->expiry_boot_ns =
                MAX(poll->expiry_boot_ns, expiry->offset_ns - expiry->error_ns);
        }
    }
}

/* The first choice is the preferred leader of shard 0, to which a client is
 * connected anyway. */
static struct clock_reading query_source(struct clock_poll *poll,
                                         const struct cluster_map *map)
{
    const struct cluster_node *node = cluster_map_node(
        map, poll->source != 0 ? poll->source : map->shards[0].replicas[0]);
    struct query query = { .is_open = false };

    if (node != nullptr) {
        run_queries(poll, map->id, node, &query, 1);
    }
    return query.agreed;
}

/* The result is `ret_vote->median`. A client that reaches too few nodes for a
 * vote takes the result of any. */
static int hold_vote(struct clock_poll *poll,
                     uint64_t cluster,
                     const struct cluster_node *nodes,
                     size_t n,
                     struct clock_vote *ret_vote)
{
    struct query *queries = calloc(n + 1, sizeof *queries);
    struct clock_reading *readings = calloc(n + 1, sizeof *readings);
    struct clock_reading relayed = { .is_known = false };
    int rc = -ENOMEM;

    poll->n_read = n;
    if (queries != nullptr && readings != nullptr) {
        run_queries(poll, cluster, nodes, queries, n);
        for (size_t i = 0; i < n; i++) {
            readings[i] = queries[i].wall;
            if (poll->self == 0 && queries[i].agreed.is_known) {
                poll->source = nodes[i].id;
                relayed = queries[i].agreed;
            }
        }
        rc = clock_vote_count_among(nodes, n, readings, ret_vote);
    }
    free(readings);
    free(queries);
    if (rc == -EHOSTUNREACH && relayed.is_known) {
        ret_vote->median = relayed;
        return 0;
    }
    return rc;
}

struct sample {
    struct cluster_node nodes[SAMPLE_WIDE]; /* their addresses are borrowed */
    uint64_t hosts[SAMPLE_WIDE];
    uint32_t ids[SAMPLE_WIDE];
    size_t n;
};

static void offer(struct sample *sample,
                  const struct cluster_node *node,
                  bool needs_new_host)
{
    uint64_t host = rpc_address_host_key(node->address);

    if (needs_new_host ? !id_list_has64(sample->hosts, sample->n, host)
                       : !id_list_has32(sample->ids, sample->n, node->id)) {
        sample->hosts[sample->n] = host;
        sample->ids[sample->n] = node->id;
        sample->nodes[sample->n++] = *node;
    }
}

/* Hold a vote among the caller and its successors, on as many hosts as
 * possible. */
static int vote_in_sample(struct clock_poll *poll,
                          const struct cluster_map *map,
                          size_t size,
                          struct clock_vote *ret_vote)
{
    const struct cluster_node *node = cluster_map_node(map, poll->self);
    struct sample sample = { .n = 0 };

    if (node != nullptr) {
        offer(&sample, node, true);
    }
    for (unsigned pass = 0; pass < 2; pass++) {
        struct topology_walk walk = topology_walk_from(map, poll->self);

        while (sample.n < size &&
               (node = topology_walk_next(&walk)) != nullptr) {
            offer(&sample, node, pass == 0);
        }
    }
    return hold_vote(poll, map->id, sample.nodes, sample.n, ret_vote);
}

/* A bare majority of a sample may be a minority of the cluster. The small
 * sample must therefore be unanimous, and the wide one needs three quarters,
 * unless it has all hosts. */
static int vote_in_large(struct clock_poll *poll,
                         const struct cluster_map *map,
                         struct clock_vote *ret_vote)
{
    int rc = vote_in_sample(poll, map, SAMPLE_SMALL, ret_vote);

    if ((rc == 0 && ret_vote->n_agreeing == ret_vote->n_replied) ||
        (rc == -EHOSTUNREACH && poll->self != 0 &&
         poll->n_failures % (FAILURES_TOLERATED + 1) < FAILURES_TOLERATED)) {
        return rc;
    }
    rc = vote_in_sample(poll, map, SAMPLE_WIDE, ret_vote);
    if (rc == -ENOMEM || ret_vote->n_hosts < SAMPLE_WIDE ||
        4 * ret_vote->n_agreeing >= 3 * ret_vote->n_replied) {
        return rc;
    }
    return hold_vote(poll, map->id, map->nodes, map->n_nodes, ret_vote);
}

static int query_clocks(struct clock_poll *poll,
                        const struct cluster_map *map,
                        struct clock_reading *ret_agreed)
{
    struct clock_vote vote = { 0 };
    int rc = topology_is_large(map)
                 ? vote_in_large(poll, map, &vote)
                 : hold_vote(poll, map->id, map->nodes, map->n_nodes, &vote);

    poll->n_failures = rc == 0 ? 0 : poll->n_failures + 1;
    *ret_agreed = vote.median;
    return rc;
}

int clock_poll_run(struct clock_poll *poll,
                   const struct cluster_map *map,
                   int64_t *ret_boot_ns)
{
    struct clock_reading agreed = { .is_known = false };
    struct clock_reading own;
    bool is_same;
    int rc;

    poll->expiry_boot_ns = INT64_MIN;
    if (poll->self == 0) {
        agreed = query_source(poll, map);
    }
    rc = agreed.is_known ? 0 : query_clocks(poll, map, &agreed);
    if (rc != 0) {
        return rc;
    }
    own = read_own();
    is_same = own.is_known &&
              llabs(own.offset_ns - agreed.offset_ns) <= agreed.error_ns;
    *ret_boot_ns = is_same ? own.offset_ns : agreed.offset_ns;
    return 0;
}
