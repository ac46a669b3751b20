#include "cluster/health/cluster_status.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/routes.h"
#include "cluster/health/health.h"
#include "cluster/map/level_floor.h"
#include "cluster/map/link_faults.h"
#include "common/clock.h"
#include "common/object/policy.h"
#include "proto/stubs.pb-c.h"

constexpr unsigned MEMBERS_MAX = 15; /* of a group */

/* Thousands of simultaneous handshakes would outlast the timeout. Queries
 * therefore start in batches, once the previous batch has mostly ended or no
 * reply has arrived for STALL_MS. */
constexpr unsigned BATCH_QUERIES = 256;
constexpr int STALL_MS = 250;

constexpr int PROBE_MS = 1000;

/* One RPC and the place for its result. */
struct query {
    struct rpc_call call;
    struct node_status *node;         /* borrowed, or NULL */
    const struct cluster_node *place; /* borrowed: of the node */
    struct replica_status *replica;   /* borrowed, or NULL */
    uint32_t shard;                   /* of the replica */
    int64_t sent_ns;                  /* clock_boot_ns() */
    size_t *n_open;                   /* borrowed: calls in flight */
};

/* ------------------------------------------------------------------ replies */

/* Describe an error. `detail` comes from the peer and is sanitized. */
static void describe_error(struct errmsg *failure,
                           int error,
                           const char *detail)
{
    errmsg_set(failure, "%s",
               detail != nullptr && *detail != '\0' ? detail : err_text(error));
    for (char *c = failure->text; *c != '\0'; c++) {
        if ((unsigned char)*c < ' ' || (unsigned char)*c > '~') {
            *c = '?';
        }
    }
}

static struct served_calls take_served(const Gabion__ServedCalls *calls)
{
    return calls != nullptr ? (struct served_calls){ calls->n, calls->sum_ns }
                            : (struct served_calls){ 0 };
}

/* `place` is the node in the map. */
static void take_node(struct node_status *node,
                      const struct cluster_node *place,
                      const Gabion__NodeStatsReply *reply)
{
    if (reply->error != 0) {
        describe_error(&node->failure, reply->error, reply->detail);
        return;
    }
    if (reply->node != node->id) {
        errmsg_set(&node->failure, "address is in use by node %" PRIu32,
                   reply->node);
        return;
    }
    node->up = true;
    node->is_new = reply->incarnation != 0 && place->incarnation != 0 &&
                   reply->incarnation != place->incarnation;
    node->has_damage = reply->n_unreported_damage > 0;
    node->machine = reply->machine;
    node->filesystem = reply->filesystem;
    if (reply->conf_warning[0] != '\0') {
        describe_error(&node->conf_warning, 0, reply->conf_warning);
    }
    node->total = reply->total;
    node->available = reply->available;
    node->metadata_filesystem = reply->metadata_filesystem;
    node->metadata_total = reply->metadata_total;
    node->metadata_available = reply->metadata_available;
    node->used = reply->used;
    node->n_blocks = reply->n_blocks;
    node->block_bytes = reply->block_bytes;
    node->n_held_orphans = reply->n_held_orphans;
    node->instance = reply->instance;
    node->put_bytes = reply->put_bytes;
    node->get_bytes = reply->get_bytes;
    node->served[LATENCY_WRITE] = take_served(reply->puts);
    node->served[LATENCY_READ] = take_served(reply->gets);
    node->served[LATENCY_SYNC] = take_served(reply->syncs);
    node->served[LATENCY_COMMIT] = take_served(reply->submits);
}

/* The node read its clock at some time between the request and the reply. */
static void take_clock(struct node_status *node,
                       int64_t sent_ns,
                       const Gabion__NodeStatsReply *reply)
{
    int64_t half_ns = (clock_boot_ns() - sent_ns) / 2;

    if (!node->up) {
        return;
    }
    node->has_clock = reply->now_ns > 0;
    node->clock_offset_ms =
        node->has_clock ? (reply->now_ns - clock_local_ns() + half_ns) / 1000000
                        : 0;
    node->clock_error_ms = half_ns / 1000000;
}

static void take_replica(struct replica_status *replica,
                         const Gabion__ShardStatsReply *reply)
{
    if (reply->error == EREMCHG) { /* the node runs no such replica */
        errmsg_set(&replica->failure, "not running");
        return;
    }
    if (reply->error != 0) {
        describe_error(&replica->failure, reply->error, reply->detail);
        return;
    }
    replica->up = true;
    replica->leads = reply->leads;
    replica->is_catching_up = reply->catching_up;
    replica->term = reply->term;
    replica->applied = reply->applied;
    replica->committed = reply->committed;
    replica->n_inodes = reply->n_inodes;
    replica->n_objects = reply->n_objects;
    replica->n_garbage = reply->n_garbage;
    replica->n_missed_schedules = reply->n_missed_schedules;
    replica->kept_size = reply->kept_size;
    replica->snapshot_size = reply->snapshot_size;
    replica->trash_size = reply->trash_size;
    replica->kept_ms = reply->kept_ms;
    replica->n_sessions = reply->n_sessions;
    replica->n_leases = reply->n_leases;
    replica->n_repair = reply->n_repair;
    replica->n_endangered = reply->n_endangered;
    replica->margin = reply->margin;
    replica->layout = reply->layout;
    replica->n_lost = reply->n_lost;
    replica->n_passes = reply->n_passes;
    replica->repair_bytes_per_s = reply->repair_bytes_per_s;
    replica->repair_objects_per_hour = reply->repair_objects_per_hour;
    for (size_t i = 0; i < reply->n_policy; i++) {
        if (reply->policy[i] != 0 && policy_is_valid(reply->policy[i])) {
            replica->policies[policy_class(reply->policy[i])]
                             [policy_k(reply->policy[i])] |=
                (uint16_t)(1u << policy_m(reply->policy[i]));
        }
    }
    replica->n_rewrite = reply->n_rewrite;
    replica->rewrite_bytes_per_s = reply->rewrite_bytes_per_s;
    for (size_t i = 0; reply->leads && i < reply->n_member && i < MEMBERS_MAX;
         i++) {
        replica->members[replica->n_members++] = reply->member[i];
    }
    replica->behind = reply->behind;
    replica->n_voters = MIN(reply->n_voters, replica->n_members);
}

static void take_reply(struct rpc_call *call)
{
    struct query *query = call->context;

    --*query->n_open;
    if (call->rc != 0) {
        describe_error(query->node != nullptr ? &query->node->failure
                                              : &query->replica->failure,
                       call->rc, nullptr);
    } else if (query->node != nullptr) {
        take_node(query->node, query->place,
                  (const Gabion__NodeStatsReply *)call->reply);
        take_clock(query->node, query->sent_ns,
                   (const Gabion__NodeStatsReply *)call->reply);
        if (query->node->up) {
            query->node->reply =
                (Gabion__NodeStatsReply *)rpc_call_take_reply(call);
        }
    } else {
        query->replica->reply =
            (Gabion__ShardStatsReply *)rpc_call_take_reply(call);
        take_replica(query->replica, query->replica->reply);
    }
}

/* ------------------------------------------------------------------ queries */

/* Start a query whose node, or replica and shard, are set. */
static int start_query(struct query *query,
                       struct rpc_client *rpc,
                       struct rpc_queue *queue,
                       const struct cluster_map *map,
                       int64_t deadline_ms)
{
    Gabion__NodeStatsRequest of_node =
        NODE_STATS_REQUEST(.cluster = map->id, .callers = true);
    Gabion__ShardStatsRequest of_shard =
        SHARD_STATS_REQUEST(.cluster = map->id, .shard = query->shard,
                            .margin_groups = true);
    struct rpc_call *call = &query->call;
    bool is_of_node = query->node != nullptr;
    const struct cluster_node *to = cluster_map_node(
        map, is_of_node ? query->node->id : query->replica->node);
    struct rpc_peer *peer;
    int rc = rpc_client_node(rpc, to->id, to->address, &peer);

    if (rc != 0) {
        return rc;
    }
    call->lane = RPC_CONTROL;
    call->deadline_ms = deadline_ms;
    call->done = take_reply;
    call->context = query;
    call->method = is_of_node ? &rpc_block_node_stats : &rpc_meta_shard_stats;
    call->request = is_of_node ? &of_node.base : &of_shard.base;
    ++*query->n_open;
    query->sent_ns = clock_boot_ns();
    rpc_call_start(queue, peer, call);
    return 0;
}

/* Allocate the queries for all nodes and replicas. NULL: out of memory. */
static struct query *list_queries(const struct cluster_status *status,
                                  size_t *ret_n)
{
    struct query *queries;
    size_t n = status->map->n_nodes;

    for (size_t i = 0; i < status->n_shards; i++) {
        n += status->shards[i].n_replicas;
    }
    queries = calloc(n, sizeof *queries);
    if (queries == nullptr) {
        return nullptr;
    }
    *ret_n = n;
    n = 0;
    for (size_t i = 0; i < status->map->n_nodes; i++) {
        queries[n].place = &status->map->nodes[i];
        queries[n++].node = &status->nodes[i];
    }
    for (size_t i = 0; i < status->n_shards; i++) {
        struct shard_status *shard = &status->shards[i];

        for (size_t j = 0; j < shard->n_replicas; j++) {
            queries[n].shard = shard->id;
            queries[n++].replica = &shard->replicas[j];
        }
    }
    return queries;
}

static void await_batch(struct rpc_queue *queue, const size_t *n_open)
{
    int64_t stalled_ms = clock_mono_ms() + STALL_MS;

    while (*n_open > BATCH_QUERIES / 2 && clock_mono_ms() < stalled_ms) {
        size_t n_before = *n_open;

        (void)rpc_queue_wait(queue, stalled_ms);
        if (*n_open < n_before) {
            stalled_ms = clock_mono_ms() + STALL_MS;
        }
    }
}

/* Run all queries and wait for them. */
static int query_all(struct rpc_client *rpc,
                     const struct cluster_status *status,
                     int64_t deadline_ms)
{
    struct rpc_queue *queue = nullptr;
    int64_t timeout_ms = deadline_ms - clock_mono_ms();
    size_t n_open = 0;
    size_t n = 0;
    struct query *queries = list_queries(status, &n);
    int rc = queries != nullptr ? rpc_queue_new(rpc, &queue) : -ENOMEM;

    for (size_t i = 0; i < n && rc == 0; i++) {
        if (i > 0 && i % BATCH_QUERIES == 0) {
            await_batch(queue, &n_open);
            deadline_ms = clock_mono_ms() + timeout_ms;
        }
        queries[i].n_open = &n_open;
        rc = start_query(&queries[i], rpc, queue, status->map, deadline_ms);
    }
    while (n_open > 0) {
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    for (size_t i = 0; i < n && queries != nullptr; i++) {
        rpc_call_clear(&queries[i].call);
    }
    if (queue != nullptr) {
        rpc_queue_free(queue);
    }
    free(queries);
    return rc;
}

/* Only a node of an older release hands out a map below the floor. It gets no
 * newer one, so the map itself is requested only from a node that lags.
 * Version 1 is cluster.conf, which shows no level. */
static bool is_old_node(struct rpc_client *rpc,
                        const struct cluster_map *map,
                        const struct cluster_node *node)
{
    Gabion__GetMapReply *reply = nullptr;
    struct cluster_map *own = nullptr;
    bool is_old =
        CALL_GET_MAP(TO_NODE(rpc, map->id, node, PROBE_MS), &reply,
                     .protocol = CLUSTER_PROTOCOL, .follows_slots = true,
                     .feature_level = FEATURE_LEVEL_MAX,
                     .version_only = true) == 0 &&
        reply->version < map->version &&
        cluster_client_get_newer(rpc, node, map->id, 1, &own) == 0 &&
        own->feature_level < FEATURE_LEVEL_FLOOR;

    gabion__get_map_reply__free_unpacked(reply, nullptr);
    cluster_map_unref(own);
    return is_old;
}

/* A node that has missed the upgrade replies, but is refused by the others. It
 * follows no change of the map, and its replicas never catch up. Such a node
 * keeps the cluster at the floor. */
static void exclude_old_nodes(struct rpc_client *rpc,
                              struct cluster_status *status)
{
    const struct cluster_map *map = status->map;

    for (size_t i = 0; i < map->n_nodes; i++) {
        struct node_status *node = &status->nodes[i];

        if (node->up && is_old_node(rpc, map, &map->nodes[i])) {
            gabion__node_stats_reply__free_unpacked(node->reply, nullptr);
            *node = (struct node_status){
                .id = node->id,
                .address = node->address,
                .is_old = true,
                .failure = { "older than release " LEVEL_FLOOR_RELEASE
                             ", upgrade it" }
            };
        }
    }
}

/* ---------------------------------------------------------------- interface */

struct policy_list status_list_policies(const struct cluster_status *status)
{
    struct policy_list list = {
        { policy_pack(status->map->policy.k, status->map->policy.m) }, 1
    };

    for (uint32_t i = 0; i < DISK_CLASSES * EC_K_MAX; i++) {
        uint32_t disk_class = i / EC_K_MAX;
        uint32_t k = i % EC_K_MAX + 1;
        unsigned used = 0;

        for (size_t j = 0; j < status->n_shards; j++) {
            const struct replica_status *leader = status->shards[j].leader;

            used |= leader != nullptr ? leader->policies[disk_class][k] : 0;
        }
        for (uint32_t m = 0; m <= EC_M_MAX; m++) {
            uint32_t policy = policy_with_class(policy_pack(k, m), disk_class);

            if ((used & 1u << m) != 0 && policy != list.policies[0]) {
                list.policies[list.n++] = policy;
            }
        }
    }
    return list;
}

const struct node_status *status_node(const struct cluster_status *status,
                                      uint32_t id)
{
    static const struct node_status unknown = { .up = false };
    const struct cluster_node *node = cluster_map_node(status->map, id);

    return node != nullptr ? &status->nodes[node - status->map->nodes]
                           : &unknown;
}

bool status_is_node_down(const struct cluster_status *status, size_t i)
{
    const struct cluster_node *node = &status->map->nodes[i];

    return !status->nodes[i].up && !node->is_dead && node->incarnation != 0;
}

uint64_t status_lag(const struct shard_status *shard,
                    const struct replica_status *replica)
{
    return shard->leader != nullptr &&
                   shard->leader->committed > replica->applied
               ? shard->leader->committed - replica->applied
               : 0;
}

int status_query(struct rpc_client *rpc,
                 struct cluster_map *map,
                 int64_t deadline_ms,
                 struct cluster_status *ret_status)
{
    struct cluster_status status = { .map = cluster_map_ref(map) };
    int rc = -ENOMEM;

    status.nodes = calloc(map->n_nodes, sizeof *status.nodes);
    status.shards = calloc(map->n_shards, sizeof *status.shards);
    if (status.nodes == nullptr || status.shards == nullptr) {
        goto fail;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        status.nodes[i].id = map->nodes[i].id;
        status.nodes[i].address = map->nodes[i].address;
    }
    for (size_t i = 0; i < map->n_shards; i++) {
        struct shard_status *shard = &status.shards[i];

        shard->id = map->shards[i].id;
        shard->n_replicas = map->shards[i].n_replicas;
        for (size_t j = 0; j < shard->n_replicas; j++) {
            shard->replicas[j].node = map->shards[i].replicas[j];
        }
    }
    status.n_shards = map->n_shards;
    rc = query_all(rpc, &status, deadline_ms);
    if (rc != 0) {
        goto fail;
    }
    if (map->feature_level == FEATURE_LEVEL_FLOOR) {
        exclude_old_nodes(rpc, &status);
    }
    status.own_faults = malloc(sizeof *status.own_faults);
    if (status.own_faults != nullptr) {
        link_faults_get(rpc, LINK_FAULTS_MAX, status.own_faults);
    }
    health_assess(&status);
    *ret_status = status;
    return 0;

fail:
    status_clear(&status);
    return rc;
}

void status_clear(struct cluster_status *status)
{
    for (size_t i = 0; i < status->n_shards; i++) {
        for (size_t j = 0; j < status->shards[i].n_replicas; j++) {
            gabion__shard_stats_reply__free_unpacked(
                status->shards[i].replicas[j].reply, nullptr);
        }
    }
    for (size_t i = 0; status->nodes != nullptr && i < status->map->n_nodes;
         i++) {
        gabion__node_stats_reply__free_unpacked(status->nodes[i].reply,
                                                nullptr);
    }
    gabion__list_snapshots_reply__free_unpacked(status->schedules, nullptr);
    gabion__list_snapshots_reply__free_unpacked(status->snapshots, nullptr);
    gabion__list_mounts_reply__free_unpacked(status->mounts, nullptr);
    free(status->own_faults);
    free(status->nodes);
    free(status->shards);
    cluster_map_unref(status->map);
    memset(status, 0, sizeof *status);
}

const struct replica_status *status_newest_replica(
    const struct shard_status *shard)
{
    const struct replica_status *best = &shard->replicas[0];

    for (size_t j = 1; j < shard->n_replicas; j++) {
        if (shard->replicas[j].applied > best->applied) {
            best = &shard->replicas[j];
        }
    }
    return best;
}

/* `reply` may be NULL. */
static const Gabion__SlowPart *find_slow_part(
    const Gabion__NodeStatsReply *reply,
    uint32_t node)
{
    for (size_t i = 0; reply != nullptr && i < reply->n_slow_part; i++) {
        if (reply->slow_part[i]->node == node) {
            return reply->slow_part[i];
        }
    }
    return nullptr;
}

const Gabion__SlowPart *status_slow_part(const struct cluster_status *status,
                                         size_t index)
{
    const struct node_status *node = &status->nodes[index];
    const Gabion__SlowPart *part = find_slow_part(node->reply, node->id);

    for (size_t i = 0; !node->up && part == nullptr && i < status->map->n_nodes;
         i++) {
        part = find_slow_part(status->nodes[i].reply, node->id);
    }
    return part;
}

size_t status_slow_count(const struct cluster_status *status)
{
    size_t n = 0;

    for (size_t i = 0; i < status->map->n_nodes; i++) {
        n += status->nodes[i].up && status_slow_part(status, i) != nullptr;
    }
    return n;
}
