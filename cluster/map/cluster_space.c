#include "cluster/map/cluster_space.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/rpc_address.h"
#include "common/sorted.h"
#include "proto/stubs.pb-c.h"

constexpr int QUERY_MS = 2000;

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

/* A node without statistics adds no space if it is assumed to share a known
 * filesystem, and otherwise the average space of the rest. */
static void add_unknown(struct part *parts,
                        size_t *n,
                        const struct cluster_space *space)
{
    const size_t n_filesystems = *n;
    uint64_t n_known = 0;
    uint64_t sum = 0;

    for (size_t i = 0; i < *n; i++) {
        n_known += parts[i].n_nodes;
        sum += parts[i].bytes;
    }
    for (size_t i = 0; i < space->n && n_known > 0; i++) {
        const struct node_space *node = &space->nodes[i];
        size_t j = node->filesystem != 0 ? 0 : n_filesystems;

        if (node->is_known) {
            continue;
        }
        while (j < n_filesystems && parts[j].filesystem != node->filesystem) {
            j++;
        }
        if (j < n_filesystems) {
            parts[j].n_nodes++;
        } else {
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

/* ------------------------------------------------------------------ balance */

/* List the bytes per unit of weight of the known nodes that are, or are not,
 * yet to be weighed. Returns their number. */
static size_t list_units(const struct cluster_space *space,
                         const struct cluster_map *map,
                         bool is_pending,
                         double *ret_units)
{
    size_t n = 0;

    for (size_t i = 0; i < space->n; i++) {
        const struct node_space *disk = &space->nodes[i];
        const struct cluster_node *node = cluster_map_node(map, disk->node);

        if (disk->is_known && disk->total > 0 &&
            is_pending == (node->weight_source ==
                           GABION__WEIGHT_SOURCE__WEIGHT_PENDING)) {
            ret_units[n++] = (double)disk->total / node->weight;
        }
    }
    return n;
}

uint32_t cluster_space_weigh(const struct cluster_space *space,
                             const struct cluster_map *map,
                             uint64_t bytes)
{
    double units[PLACEMENT_NODES_MAX];
    size_t n = list_units(space, map, false, units);
    double weight;

    n = n > 0 ? n : list_units(space, map, true, units);
    if (n == 0) { /* filesystems that report no size */
        return CLUSTER_WEIGHT_DEFAULT;
    }
    SORT(units, n, by_double);
    weight = (double)bytes / units[n / 2] + 0.5;
    return weight < 1                    ? 1
           : weight > CLUSTER_WEIGHT_MAX ? CLUSTER_WEIGHT_MAX
                                         : (uint32_t)weight;
}

/* Count by filesystem, in `n_nodes`, the blocks of the default policy that the
 * table assigns. Returns the number of filesystems. */
static size_t count_blocks(const struct cluster_space *space,
                           const struct cluster_map *map,
                           struct part *parts)
{
    const uint32_t *table = placement_table(map->placement);
    uint32_t width = placement_width(map->placement);
    uint16_t counts[UINT16_MAX + 1] = { 0 };
    size_t n = 0;

    for (size_t i = 0;
         i < (size_t)placement_n_partitions(map->placement) * width; i++) {
        if (i % width < map->policy.k + map->policy.m) {
            counts[table[i]]++;
        }
    }
    for (size_t i = 0; i < space->n; i++) {
        const struct node_space *node = &space->nodes[i];

        if (node->is_known && counts[node->node] > 0) {
            struct part *part = find_part(parts, &n, node->filesystem);

            part->bytes = node->total;
            part->n_nodes += counts[node->node];
        }
    }
    return n;
}

struct cluster_bottleneck cluster_space_find_bottleneck(
    const struct cluster_space *space,
    const struct cluster_map *map)
{
    const double n_data_blocks =
        (double)placement_n_partitions(map->placement) * map->policy.k;
    struct part parts[PLACEMENT_NODES_MAX];
    size_t n = count_blocks(space, map, parts);
    struct cluster_bottleneck found = { .usable = UINT64_MAX };
    double bytes = 0;
    double n_blocks = 0;

    for (size_t i = 0; i < space->n; i++) {
        const struct node_space *node = &space->nodes[i];

        for (size_t j = 0; j < n && node->is_known; j++) {
            double usable = (double)parts[j].bytes * n_data_blocks /
                            (double)parts[j].n_nodes;

            if (parts[j].filesystem == node->filesystem &&
                usable < (double)found.usable &&
                (uint64_t)usable < found.usable) {
                found = (struct cluster_bottleneck){ node->node, node->total,
                                                     (uint64_t)usable, 0 };
            }
        }
    }
    for (size_t i = 0; i < n; i++) {
        bytes += (double)parts[i].bytes;
        n_blocks += (double)parts[i].n_nodes;
    }
    bytes = n > 0 ? bytes * n_data_blocks / n_blocks : 0;
    found.ideal = bytes < (double)INT64_MAX ? (uint64_t)bytes : INT64_MAX;
    return found;
}

/* ----------------------------------------------------------------- querying */

/* A request to one node. */
struct query {
    struct rpc_call call;
    struct node_space *space; /* borrowed */
    uint64_t host;            /* rpc_address_host_key() */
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
    space->compaction_room = reply->compaction_room;
    space->stored = reply->block_bytes;
    space->metadata_total = reply->metadata_total;
    space->metadata_available = reply->metadata_filesystem == reply->filesystem
                                    ? reply->available
                                    : reply->metadata_available;
    space->detected_class = reply->disk_class % DISK_CLASSES;
    space->has_fast_metadata = reply->fast_metadata;
}

static void start_query(struct rpc_client *rpc,
                        struct rpc_queue *queue,
                        const struct cluster_map *map,
                        int64_t timeout_ms,
                        struct query *query)
{
    Gabion__NodeStatsRequest request = NODE_STATS_REQUEST(.cluster = map->id);
    struct rpc_call *call = &query->call;
    struct rpc_peer *peer;
    int rc = rpc_client_node(rpc, query->space->node,
                             cluster_map_node(map, query->space->node)->address,
                             &peer);

    if (rc != 0) {
        *query->rc = rc;
        return;
    }
    call->method = &rpc_block_node_stats;
    call->lane = RPC_CONTROL;
    call->request = &request.base;
    call->deadline_ms = clock_mono_ms() + timeout_ms;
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

    if (nodes == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0;
         i < (size_t)placement_n_partitions(map->placement) * width; i++) {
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

void cluster_space_keep_class(struct cluster_space *space,
                              const struct cluster_map *map,
                              uint32_t disk_class)
{
    size_t n = 0;

    for (size_t i = 0; i < space->n; i++) {
        if (cluster_map_node(map, space->nodes[i].node)->disk_class ==
            disk_class) {
            space->nodes[n++] = space->nodes[i];
        }
    }
    space->n = n;
}

/* The filesystem that the known nodes of a host share; 0 if there are fewer
 * than two such nodes, or if they have several filesystems. */
static uint64_t find_shared(const struct query *queries,
                            size_t n,
                            uint64_t host)
{
    uint64_t filesystem = 0;
    size_t n_sharing = 0;

    for (size_t i = 0; i < n; i++) {
        if (queries[i].host == host && queries[i].space->is_known) {
            if (n_sharing++ > 0 && queries[i].space->filesystem != filesystem) {
                return 0;
            }
            filesystem = queries[i].space->filesystem;
        }
    }
    return n_sharing > 1 ? filesystem : 0;
}

static int refresh(struct rpc_client *rpc,
                   const struct cluster_map *map,
                   int64_t timeout_ms,
                   struct cluster_space *space)
{
    struct rpc_queue *queue = rpc_client_thread_queue(rpc);
    struct query *queries =
        queue != nullptr ? calloc(space->n + 1, sizeof *queries) : nullptr;
    size_t n_open = 0;
    int trouble = -EHOSTUNREACH;

    if (queries == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < space->n; i++) {
        queries[i].space = &space->nodes[i];
        queries[i].host = rpc_address_host_key(
            cluster_map_node(map, space->nodes[i].node)->address);
        queries[i].n_open = &n_open;
        queries[i].rc = &trouble;
        start_query(rpc, queue, map, timeout_ms, &queries[i]);
    }
    while (n_open > 0) {
        (void)rpc_queue_wait(queue, clock_mono_ms() + QUERY_MS);
    }
    for (size_t i = 0; i < space->n; i++) {
        rpc_call_clear(&queries[i].call);
        if (space->nodes[i].is_known) {
            trouble = 0;
        } else {
            space->nodes[i].filesystem =
                find_shared(queries, space->n, queries[i].host);
        }
    }
    free(queries);
    return trouble;
}

int cluster_space_refresh(struct rpc_client *rpc,
                          const struct cluster_map *map,
                          struct cluster_space *space)
{
    return refresh(rpc, map, QUERY_MS, space);
}

int cluster_space_query_within(struct rpc_client *rpc,
                               const struct cluster_map *map,
                               int64_t timeout_ms,
                               struct cluster_space *space)
{
    int rc = list_assigned(map, space);

    return rc != 0 ? rc : refresh(rpc, map, timeout_ms, space);
}

int cluster_space_query(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        struct cluster_space *space)
{
    return cluster_space_query_within(rpc, map, QUERY_MS, space);
}
