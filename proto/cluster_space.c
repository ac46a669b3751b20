#include "proto/cluster_space.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "proto/block.pb-c.h"

#define QUERY_MS 2000

void cluster_space_clear(struct cluster_space *space)
{
    free(space->nodes);
    memset(space, 0, sizeof *space);
}

/* ------------------------------------------------------------------ summing */

/* The combined space of the nodes on one filesystem. */
struct part {
    uint64_t filesystem;
    uint64_t bytes;
    uint64_t n_nodes;
};

/* The most bytes per block position that fit, for stripes of `n_blocks` blocks
 * of which no node holds two. */
static uint64_t fill(const struct part *parts, size_t n, uint32_t n_blocks)
{
    uint64_t low = 0; /* fits */
    uint64_t high = 0;

    for (size_t i = 0; i < n; i++) {
        high += parts[i].bytes / n_blocks + 1;
    }
    while (high - low > 1) {
        uint64_t middle = low + (high - low) / 2;
        uint64_t room = 0; /* in units of `middle`, rounded down at the end */
        uint64_t rest = 0;

        for (size_t i = 0; i < n; i++) {
            if (parts[i].bytes / middle >= parts[i].n_nodes) {
                room += parts[i].n_nodes;
            } else {
                room += parts[i].bytes / middle;
                rest += parts[i].bytes % middle;
                room += rest / middle;
                rest %= middle;
            }
        }
        if (room >= n_blocks) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct part *find_part(struct part *parts,
                              size_t *n,
                              uint64_t filesystem)
{
    size_t i = 0;

    while (i < *n && parts[i].filesystem != filesystem) {
        i++;
    }
    if (i == *n) {
        parts[i] = (struct part){ filesystem, UINT64_MAX, 0 };
        ++*n;
    }
    return &parts[i];
}

/* Assume that each node without statistics has the average space of the
 * rest. */
static void add_unknown(struct part *parts,
                        size_t *n,
                        const struct cluster_space *space)
{
    uint64_t n_known = 0;
    uint64_t sum = 0;

    for (size_t i = 0; i < *n; i++) {
        n_known += parts[i].n_nodes;
        sum += parts[i].bytes;
    }
    for (size_t i = 0; i < space->n && n_known > 0; i++) {
        if (!space->nodes[i].is_known) {
            parts[(*n)++] = (struct part){ 0, sum / n_known, 1 };
        }
    }
}

enum measure {
    TOTAL,
    AVAILABLE,
    CAPACITY /* available and what the nodes have stored */
};

/* Nodes on one filesystem may have been queried at different times, so the
 * smallest value that they report is used. */
static uint64_t net(const struct cluster_space *space,
                    const struct objio_policy *policy,
                    enum measure measure,
                    uint32_t without)
{
    struct part parts[PLACEMENT_NODES_MAX];
    size_t n = 0;

    for (size_t i = 0; i < space->n; i++) {
        const struct node_space *node = &space->nodes[i];
        uint64_t bytes = measure == TOTAL ? node->total : node->available;

        if (node->is_known && node->node != without) {
            struct part *part = find_part(parts, &n, node->filesystem);

            part->bytes = bytes < part->bytes ? bytes : part->bytes;
            part->n_nodes++;
        }
    }
    for (size_t i = 0; i < space->n && measure == CAPACITY; i++) {
        const struct node_space *node = &space->nodes[i];

        if (node->is_known && node->node != without) {
            find_part(parts, &n, node->filesystem)->bytes += node->stored;
        }
    }
    add_unknown(parts, &n, space);
    return fill(parts, n, policy->k + policy->m) * policy->k;
}

void cluster_space_sum(const struct cluster_space *space,
                       const struct objio_policy *policy,
                       uint64_t *ret_total,
                       uint64_t *ret_available)
{
    *ret_total = net(space, policy, TOTAL, 0);
    *ret_available = net(space, policy, AVAILABLE, 0);
}

bool cluster_space_fits_without(const struct cluster_space *space,
                                const struct objio_policy *policy,
                                uint32_t node)
{
    uint64_t stored = 0;

    for (size_t i = 0; i < space->n; i++) {
        stored += space->nodes[i].stored;
    }
    return net(space, policy, CAPACITY, node) / policy->k >=
           stored / (policy->k + policy->m);
}

/* ----------------------------------------------------------------- querying */

/* A request to one node. */
struct query {
    struct rpc_call call;
    struct node_space *space; /* borrowed */
    size_t *n_open;           /* borrowed: requests in flight */
    int *rc;                  /* borrowed: of a node that failed */
};

static void take_reply(struct rpc_call *call)
{
    struct query *query = call->context;
    struct node_space *space = query->space;
    const Gabion__NodeStatsReply *reply =
        (const Gabion__NodeStatsReply *)call->reply;

    --*query->n_open;
    if (call->rc != 0 || reply->error != 0 || reply->node != space->node) {
        *query->rc = call->rc != 0 ? call->rc : -EIO;
        return;
    }
    space->is_known = true;
    space->filesystem = reply->filesystem;
    space->total = reply->total;
    space->available = reply->available;
    space->stored = reply->block_bytes;
}

static void start_query(struct rpc_client *rpc,
                        struct rpc_queue *queue,
                        const struct cluster_map *map,
                        struct query *query)
{
    Gabion__NodeStatsRequest request = GABION__NODE_STATS_REQUEST__INIT;
    struct rpc_call *call = &query->call;
    struct rpc_peer *peer;
    int rc = rpc_client_peer(
        rpc, cluster_map_node(map, query->space->node)->address, &peer);

    if (rc != 0) {
        *query->rc = rc;
        return;
    }
    request.cluster = map->id;
    call->method = "/gabion.Block/NodeStats";
    call->lane = RPC_CONTROL;
    call->request = &request.base;
    call->reply_type = &gabion__node_stats_reply__descriptor;
    call->deadline_ms = clock_mono_ms() + QUERY_MS;
    call->done = take_reply;
    call->context = query;
    ++*query->n_open;
    rpc_call_start(queue, peer, call);
}

/* List the assigned nodes, keeping their earlier statistics. Errors: -ENOMEM */
static int list_assigned(const struct cluster_map *map,
                         struct cluster_space *space)
{
    bool is_assigned[UINT16_MAX + 1] = { false };
    uint32_t width = placement_width(map->placement);
    struct node_space *nodes = calloc(map->n_nodes, sizeof *nodes);
    size_t n = 0;

    if (nodes == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < (size_t)PLACEMENT_PARTITIONS * width; i++) {
        if (i % width < map->n_assigned) {
            is_assigned[placement_table(map->placement)[i]] = true;
        }
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        if (is_assigned[map->nodes[i].id]) {
            nodes[n].node = map->nodes[i].id;
            for (size_t j = 0; j < space->n; j++) {
                if (space->nodes[j].node == nodes[n].node) {
                    nodes[n] = space->nodes[j];
                }
            }
            n++;
        }
    }
    cluster_space_clear(space);
    space->nodes = nodes;
    space->n = n;
    return 0;
}

int cluster_space_query(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        struct cluster_space *space)
{
    struct rpc_queue *queue = rpc_client_thread_queue(rpc);
    int rc = queue != NULL ? list_assigned(map, space) : -ENOMEM;
    struct query *queries = rc == 0 ? calloc(space->n, sizeof *queries) : NULL;
    size_t n_open = 0;
    int trouble = -EHOSTUNREACH;

    if (queries == NULL) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < space->n; i++) {
        queries[i].space = &space->nodes[i];
        queries[i].n_open = &n_open;
        queries[i].rc = &trouble;
        start_query(rpc, queue, map, &queries[i]);
    }
    while (n_open > 0) {
        (void)rpc_queue_wait(queue, clock_mono_ms() + QUERY_MS);
    }
    for (size_t i = 0; i < space->n; i++) {
        rpc_call_clear(&queries[i].call);
        trouble = space->nodes[i].is_known ? 0 : trouble;
    }
    free(queries);
    return trouble;
}
