#include "client/meta/shard_routes.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/calls/leader_search.h"
#include "cluster/validate/validate.h"
#include "common/clock.h"
#include "common/rpc/rpc_distance.h"
#include "common/thread/lock_guard.h"

#include "client/ledger/handover_marks.h"

/* How long a node that has failed is skipped as a leader. */
constexpr int SKIP_MS = 1000;

/* The same once a call has timed out. Later calls fail only when they have
 * tried those nodes themselves (shard_routes_is_hopeless()). */
constexpr int TIMED_OUT_SKIP_MS = 100;

/* The same if another node names it as the leader. Only one connection may have
 * failed. */
constexpr int NAMED_SKIP_MS = 250;

/* A node that has replicas. */
struct node {
    uint32_t id REBUILT;
    struct rpc_peer *peer REBUILT; /* borrowed from the rpc client */
    /* Its last reply, on the routes' clock; 0: never. */
    uint64_t reply_stamp REBUILT;
    bool is_failing REBUILT;   /* timed out, and has not replied since */
    bool is_named REBUILT;     /* as the leader, well after that */
    int64_t failed_ms REBUILT; /* its last timeout; clock_mono_ms() */
};

/* Why a replica is the presumed leader. */
enum reason {
    REASON_GUESS, /* next in rotation */
    REASON_HINT,  /* another replica has named it */
    REASON_REPLY  /* it has replied as the leader */
};

/* One shard and its presumed leader. While the replicas move, the map lists the
 * new ones, and an old one may still lead. That one follows the listed ones. */
struct route {
    struct node *replicas[REPLICAS_MAX + 1] REBUILT; /* borrowed */
    size_t n_replicas REBUILT;
    size_t leader REBUILT;              /* index into replicas */
    uint64_t leader_generation REBUILT; /* generation of the presumed leader */
    enum reason reason REBUILT;
    /* A call has, and no leader has replied since. */
    bool has_timed_out REBUILT;
};

/* The routes derived from one cluster map. */
struct table {
    struct node *nodes REBUILT; /* owned, in the map's order */
    size_t n_nodes REBUILT;
    struct route *routes REBUILT; /* owned, by shard */
};

struct shard_routes {
    struct rpc_client *rpc REBUILT; /* borrowed */
    pthread_mutex_t lock;
    /* Written under lock, and read atomically without it. */
    size_t n_shards REBUILT;
    uint16_t slot_shard[METADATA_SLOTS] REBUILT;
    /* Guarded by lock. */
    uint64_t slots_version REBUILT;
    struct table table REBUILT;
    uint64_t clock REBUILT; /* ticks on each request and each reply */
};

/* ------------------------------------------------------------------ the map */

static void clear_table(struct table *table)
{
    free(table->nodes);
    free(table->routes);
}

static struct node *find_node(struct table *table, uint32_t id)
{
    for (size_t i = 0; i < table->n_nodes; i++) {
        if (table->nodes[i].id == id) {
            return &table->nodes[i];
        }
    }
    return nullptr;
}

/* The caller clears the table, also after an error. */
static int make_table(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      struct table *table)
{
    int rc;

    table->n_nodes = map->n_nodes;
    table->nodes = calloc(map->n_nodes + 1, sizeof *table->nodes);
    table->routes = calloc(map->n_shards + 1, sizeof *table->routes);
    rc = table->nodes != nullptr && table->routes != nullptr ? 0 : -ENOMEM;
    for (size_t i = 0; i < map->n_nodes && rc == 0; i++) {
        table->nodes[i].id = map->nodes[i].id;
        rc = rpc_client_node(rpc, map->nodes[i].id, map->nodes[i].address,
                             &table->nodes[i].peer);
    }
    for (size_t i = 0; i < map->n_shards && rc == 0; i++) {
        struct route *route = &table->routes[i];

        route->n_replicas = map->shards[i].n_replicas;
        route->leader_generation = 1;
        rc = route->n_replicas > 0 ? 0 : -EINVAL;
        for (size_t j = 0; j < route->n_replicas && rc == 0; j++) {
            route->replicas[j] = find_node(table, map->shards[i].replicas[j]);
            rc = route->replicas[j] != nullptr ? 0 : -EINVAL;
        }
    }
    return rc;
}

int shard_routes_new(struct rpc_client *rpc,
                     const struct cluster_map *map,
                     struct shard_routes **ret_routes)
{
    struct shard_routes *routes = calloc(1, sizeof *routes);
    int rc;

    if (routes == nullptr) {
        return -ENOMEM;
    }
    routes->rpc = rpc;
    (void)pthread_mutex_init(&routes->lock, nullptr);
    rc = shard_routes_set_map(routes, map);
    if (rc != 0) {
        shard_routes_free(routes);
        return rc;
    }
    *ret_routes = routes;
    return 0;
}

void shard_routes_free(struct shard_routes *routes)
{
    if (routes != nullptr) {
        clear_table(&routes->table);
        (void)pthread_mutex_destroy(&routes->lock);
        free(routes);
    }
}

/* Carry the cached state over to the new table, where it still applies. */
static void keep_leaders(struct table *old, struct table *new, size_t n_shards)
{
    for (size_t i = 0; i < new->n_nodes; i++) {
        const struct node *node = find_node(old, new->nodes[i].id);

        if (node != nullptr && node->peer == new->nodes[i].peer) {
            new->nodes[i] = *node;
        }
    }
    for (size_t i = 0; i < n_shards; i++) {
        const struct route *from = &old->routes[i];
        struct route *to = &new->routes[i];
        uint32_t leader = from->replicas[from->leader]->id;

        to->leader_generation = from->leader_generation + 1;
        to->has_timed_out = from->has_timed_out;
        for (size_t j = 0; j < to->n_replicas; j++) {
            if (to->replicas[j]->id == leader) {
                to->leader = j;
                to->reason = from->reason;
            }
        }
    }
}

/* Shards are only added, and slots only change with their version. */
static bool may_follow(struct shard_routes *routes,
                       const struct cluster_map *map)
{
    uint64_t version = shard_routes_slots_version(routes);

    static_assert(sizeof routes->slot_shard == sizeof map->slot_shard,
                  "a shard for each slot");

    return map->n_shards >= routes->n_shards &&
           (map->slots_version > version ||
            (map->slots_version == version &&
             memcmp(map->slot_shard, routes->slot_shard,
                    sizeof routes->slot_shard) == 0));
}

static void set_slots_locked(struct shard_routes *routes,
                             const struct cluster_map *map)
{
    __atomic_store_n(&routes->n_shards, map->n_shards, __ATOMIC_RELEASE);
    for (size_t slot = 0; slot < METADATA_SLOTS; slot++) {
        __atomic_store_n(&routes->slot_shard[slot], map->slot_shard[slot],
                         __ATOMIC_RELEASE);
    }
    routes->slots_version = map->slots_version;
}

int shard_routes_set_map(struct shard_routes *routes,
                         const struct cluster_map *map)
{
    struct table table = { 0 };
    int rc = routes->n_shards == 0 || may_follow(routes, map)
                 ? make_table(routes->rpc, map, &table)
                 : -EINVAL;

    if (rc != 0) {
        clear_table(&table);
        return rc;
    }
    LOCK_GUARD(&routes->lock);
    keep_leaders(&routes->table, &table, routes->n_shards);
    clear_table(&routes->table);
    routes->table = table;
    set_slots_locked(routes, map);
    return 0;
}

size_t shard_routes_count(const struct shard_routes *routes)
{
    return __atomic_load_n(&routes->n_shards, __ATOMIC_ACQUIRE);
}

uint32_t shard_routes_of_slot(const struct shard_routes *routes, unsigned slot)
{
    return __atomic_load_n(&routes->slot_shard[slot], __ATOMIC_ACQUIRE);
}

uint64_t shard_routes_slots_version(struct shard_routes *routes)
{
    LOCK_GUARD(&routes->lock);
    return routes->slots_version;
}

/* ------------------------------------------------------------------ leaders */

/* Whether the replica has failed recently and not replied since. */
static bool has_just_failed(const struct route *route,
                            const struct node *node,
                            int64_t now_ms)
{
    int64_t skip_ms = route->has_timed_out ? TIMED_OUT_SKIP_MS : SKIP_MS;

    return node->is_failing && !node->is_named &&
           now_ms - node->failed_ms < skip_ms;
}

/* Index of the replica on that node; n_replicas if there is none. */
static size_t find_replica(const struct route *route, uint32_t id)
{
    size_t i = 0;

    while (i < route->n_replicas && route->replicas[i]->id != id) {
        i++;
    }
    return i;
}

/* The replica to try after the presumed leader. `hint` is the leader that it
 * has named, or 0. */
static size_t next_replica(const struct route *route,
                           uint32_t hint,
                           int64_t now_ms)
{
    struct cluster_shard shard = { 0 };
    struct leader_search search = { .node = route->replicas[route->leader]->id,
                                    .turn = (uint32_t)route->leader + 1 };

    for (size_t i = 0; i < route->n_replicas; i++) {
        shard.replicas[shard.n_replicas++] = route->replicas[i]->id;
        search.failed |=
            (uint32_t)has_just_failed(route, route->replicas[i], now_ms) << i;
    }
    (void)leader_search_advance(
        &search, &shard,
        find_replica(route, hint) < route->n_replicas ? hint : 0);
    return find_replica(route, search.node);
}

static void set_leader(struct route *route, size_t leader, enum reason reason)
{
    if (route->leader != leader) {
        route->leader = leader;
        route->leader_generation++;
    }
    route->reason = reason;
}

/* Move on from a node that has failed recently, if another is available. */
static void skip_failed(struct route *route, int64_t now_ms)
{
    size_t next = next_replica(route, 0, now_ms);

    if (has_just_failed(route, route->replicas[route->leader], now_ms) &&
        !has_just_failed(route, route->replicas[next], now_ms)) {
        set_leader(route, next, REASON_GUESS);
    }
}

void shard_routes_pick(struct shard_routes *routes,
                       uint32_t shard,
                       struct shard_target *ret_target)
{
    int64_t now_ms = clock_mono_ms();
    struct route *route;
    struct node *node;

    assert(shard < shard_routes_count(routes));
    LOCK_GUARD(&routes->lock);
    route = &routes->table.routes[shard];
    skip_failed(route, now_ms);
    node = route->replicas[route->leader];
    *ret_target =
        (struct shard_target){ .shard = shard,
                               .node = node->id,
                               .n_replicas = route->n_replicas,
                               .peer = node->peer,
                               .leader_generation = route->leader_generation,
                               .request_stamp = ++routes->clock,
                               .picked_ms = now_ms };
}

/* NULL: the node is not in the map any more. */
static struct node *note_reply_locked(struct shard_routes *routes,
                                      const struct shard_target *target)
{
    struct node *node = find_node(&routes->table, target->node);

    if (node != nullptr) {
        node->reply_stamp = ++routes->clock;
        node->is_failing = false;
    }
    return node;
}

void shard_routes_replied(struct shard_routes *routes,
                          const struct shard_target *target)
{
    LOCK_GUARD(&routes->lock);
    struct route *route = &routes->table.routes[target->shard];
    size_t index = find_replica(route, target->node);

    route->has_timed_out = false;
    /* A reply that was delayed does not identify the current leader. */
    if (note_reply_locked(routes, target) != nullptr &&
        route->replicas[index] != nullptr &&
        route->replicas[index]->id == target->node &&
        (route->leader_generation == target->leader_generation ||
         route->reason != REASON_REPLY)) {
        set_leader(route, index, REASON_REPLY);
    }
}

bool shard_routes_not_leader(struct shard_routes *routes,
                             const struct shard_target *target,
                             uint32_t leader)
{
    LOCK_GUARD(&routes->lock);
    (void)note_reply_locked(routes, target);

    struct route *route = &routes->table.routes[target->shard];
    int64_t now_ms = clock_mono_ms();
    struct node *hinted = find_node(&routes->table, leader);

    if (hinted != nullptr && now_ms - hinted->failed_ms >= NAMED_SKIP_MS) {
        hinted->is_named = true;
    }
    if (route->replicas[route->leader]->id != target->node) {
        return route->reason != REASON_GUESS; /* another call has moved on */
    }
    if (hinted != nullptr && leader != target->node &&
        find_replica(route, leader) == route->n_replicas &&
        !has_just_failed(route, hinted, now_ms)) {
        route->replicas[route->n_replicas] = hinted;
        route->leader_generation += route->leader == route->n_replicas;
        set_leader(route, route->n_replicas, REASON_HINT);
        return true;
    }
    size_t next = next_replica(route, leader, now_ms);
    bool is_hinted = route->replicas[next]->id == leader &&
                     leader != target->node &&
                     !has_just_failed(route, route->replicas[next], now_ms);

    set_leader(route, next, is_hinted ? REASON_HINT : REASON_GUESS);
    return route->reason != REASON_GUESS;
}

void shard_routes_failed(struct shard_routes *routes,
                         const struct shard_target *target)
{
    int64_t now_ms = clock_mono_ms();
    LOCK_GUARD(&routes->lock);
    struct route *route = &routes->table.routes[target->shard];
    struct node *node = find_node(&routes->table, target->node);

    if (node != nullptr && node->reply_stamp < target->request_stamp) {
        node->is_failing = true;
        node->is_named = false;
        node->failed_ms = now_ms;
    }
    if (route->replicas[route->leader]->id == target->node) {
        set_leader(route, next_replica(route, 0, now_ms), REASON_GUESS);
    }
}

/* Whether too few replicas are left without those whose latest call has failed,
 * at `since_ms` or later. */
static bool lacks_quorum(const struct route *route, int64_t since_ms)
{
    size_t n_failing = 0;

    for (size_t i = 0; i < route->n_replicas; i++) {
        n_failing += route->replicas[i]->is_failing &&
                     route->replicas[i]->failed_ms >= since_ms;
    }
    return route->n_replicas - n_failing <= route->n_replicas / 2;
}

bool shard_routes_timed_out(struct shard_routes *routes,
                            uint32_t shard,
                            int64_t begin_ms)
{
    LOCK_GUARD(&routes->lock);
    struct route *route = &routes->table.routes[shard];
    bool is_new = !route->has_timed_out && lacks_quorum(route, begin_ms);

    route->has_timed_out |= is_new;
    return is_new;
}

bool shard_routes_is_hopeless(struct shard_routes *routes,
                              uint32_t shard,
                              int64_t begin_ms)
{
    LOCK_GUARD(&routes->lock);
    const struct route *route = &routes->table.routes[shard];

    return route->has_timed_out && lacks_quorum(route, begin_ms);
}

bool shard_routes_is_stuck(struct shard_routes *routes,
                           const struct shard_target *target,
                           int64_t attempt_timeout_ms)
{
    LOCK_GUARD(&routes->lock);
    const struct route *route = &routes->table.routes[target->shard];
    const struct node *node = find_node(&routes->table, target->node);

    return node == nullptr ||
           (route->reason == REASON_REPLY &&
            route->replicas[route->leader]->id != target->node) ||
           (node->reply_stamp < target->request_stamp &&
            clock_mono_ms() - target->picked_ms >=
                attempt_timeout_ms + rpc_peer_allowance_ms(target->peer));
}
