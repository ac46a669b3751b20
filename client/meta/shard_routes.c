#include "client/meta/shard_routes.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "proto/validate.h"

/* How long a node that has failed is skipped as a leader. */
#define SKIP_MS 1000

/* A node that has replicas. */
struct node {
    uint32_t id;
    struct rpc_peer *peer; /* borrowed from the rpc client */
    uint64_t attr_stamp;   /* its last reply, on the routes' clock; 0: never */
    bool is_failing;       /* timed out, and has not replied since */
    int64_t failed_ms;     /* its last timeout; clock_mono_ms() */
};

/* Why a replica is the presumed leader. */
enum reason {
    REASON_GUESS, /* next in rotation */
    REASON_TOLD,  /* by another replica */
    REASON_ANSWER /* it has replied as the leader */
};

/* One shard and its presumed leader. */
struct route {
    uint32_t replicas[REPLICAS_MAX]; /* indices into the nodes */
    size_t n_replicas;
    size_t leader;              /* index into replicas */
    uint64_t leader_generation; /* generation of the presumed leader */
    enum reason reason;
};

/* The routes derived from one cluster map. */
struct table {
    struct node *nodes; /* owned, in the map's order */
    size_t n_nodes;
    struct route *routes; /* owned, by shard */
};

struct shard_routes {
    struct rpc_client *rpc; /* borrowed */
    pthread_mutex_t lock;
    /* Written under lock, and read atomically without it. */
    size_t n_shards;
    uint16_t slot_shard[METADATA_SLOTS];
    /* Guarded by lock. */
    uint64_t slots_version;
    struct table table;
    uint64_t clock; /* ticks on each request and each reply */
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
    return NULL;
}

static int fill_nodes(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      struct table *table)
{
    int rc = 0;

    for (size_t i = 0; i < map->n_nodes && rc == 0; i++) {
        table->nodes[i].id = map->nodes[i].id;
        rc = rpc_client_node(rpc, map->nodes[i].id, map->nodes[i].address,
                             &table->nodes[i].peer);
    }
    return rc;
}

static int fill_route(const struct cluster_shard *shard,
                      struct table *table,
                      struct route *route)
{
    for (size_t i = 0; i < shard->n_replicas; i++) {
        const struct node *node = find_node(table, shard->replicas[i]);

        if (node == NULL) {
            return -EINVAL;
        }
        route->replicas[i] = (uint32_t)(node - table->nodes);
    }
    route->n_replicas = shard->n_replicas;
    route->leader_generation = 1;
    return route->n_replicas > 0 ? 0 : -EINVAL;
}

static int make_table(struct rpc_client *rpc,
                      const struct cluster_map *map,
                      struct table *ret_table)
{
    struct table table = { .n_nodes = map->n_nodes };
    int rc = -ENOMEM;

    table.nodes = calloc(map->n_nodes + 1, sizeof *table.nodes);
    table.routes = calloc(map->n_shards + 1, sizeof *table.routes);
    if (table.nodes != NULL && table.routes != NULL) {
        rc = fill_nodes(rpc, map, &table);
    }
    for (size_t i = 0; i < map->n_shards && rc == 0; i++) {
        rc = fill_route(&map->shards[i], &table, &table.routes[i]);
    }
    if (rc != 0) {
        clear_table(&table);
        return rc;
    }
    *ret_table = table;
    return 0;
}

int shard_routes_new(struct rpc_client *rpc,
                     const struct cluster_map *map,
                     struct shard_routes **ret_routes)
{
    struct shard_routes *routes = calloc(1, sizeof *routes);
    int rc;

    if (routes == NULL) {
        return -ENOMEM;
    }
    routes->rpc = rpc;
    routes->n_shards = map->n_shards;
    routes->slots_version = map->slots_version;
    _Static_assert(sizeof routes->slot_shard == sizeof map->slot_shard,
                   "a shard for each slot");
    memcpy(routes->slot_shard, map->slot_shard, sizeof routes->slot_shard);
    rc = make_table(rpc, map, &routes->table);
    if (rc != 0) {
        free(routes);
        return rc;
    }
    (void)pthread_mutex_init(&routes->lock, NULL);
    *ret_routes = routes;
    return 0;
}

void shard_routes_free(struct shard_routes *routes)
{
    if (routes != NULL) {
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

        if (node != NULL && node->peer == new->nodes[i].peer) {
            new->nodes[i] = *node;
        }
    }
    for (size_t i = 0; i < n_shards; i++) {
        const struct route *from = &old->routes[i];
        struct route *to = &new->routes[i];
        uint32_t leader = old->nodes[from->replicas[from->leader]].id;

        to->leader_generation = from->leader_generation + 1;
        for (size_t j = 0; j < to->n_replicas; j++) {
            if (new->nodes[to->replicas[j]].id == leader) {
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
    struct table table;
    struct table old;
    int rc;

    if (!may_follow(routes, map)) {
        return -EINVAL;
    }
    rc = make_table(routes->rpc, map, &table);
    if (rc != 0) {
        return rc;
    }
    (void)pthread_mutex_lock(&routes->lock);
    old = routes->table;
    keep_leaders(&old, &table, routes->n_shards);
    routes->table = table;
    set_slots_locked(routes, map);
    (void)pthread_mutex_unlock(&routes->lock);
    clear_table(&old);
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
    uint64_t version;

    (void)pthread_mutex_lock(&routes->lock);
    version = routes->slots_version;
    (void)pthread_mutex_unlock(&routes->lock);
    return version;
}

/* ------------------------------------------------------------------ beliefs */

static struct node *replica(const struct table *table,
                            const struct route *route,
                            size_t index)
{
    return &table->nodes[route->replicas[index]];
}

/* Whether the node has failed recently and not replied since. */
static bool has_just_failed(const struct node *node, int64_t now_ms)
{
    return node->is_failing && now_ms - node->failed_ms < SKIP_MS;
}

/* Index of the replica on that node; n_replicas if there is none. */
static size_t find_replica(const struct table *table,
                           const struct route *route,
                           uint32_t id)
{
    size_t i = 0;

    while (i < route->n_replicas && replica(table, route, i)->id != id) {
        i++;
    }
    return i;
}

/* The replica to try after the one with that index: the next that has not
 * failed recently, or else simply the next. */
static size_t next_replica(const struct table *table,
                           const struct route *route,
                           size_t index,
                           int64_t now_ms)
{
    for (size_t i = 1; i < route->n_replicas; i++) {
        size_t at = (index + i) % route->n_replicas;

        if (!has_just_failed(replica(table, route, at), now_ms)) {
            return at;
        }
    }
    return (index + 1) % route->n_replicas;
}

static void believe(struct route *route, size_t leader, enum reason reason)
{
    if (route->leader != leader) {
        route->leader = leader;
        route->leader_generation++;
    }
    route->reason = reason;
}

/* Move on from a node that has failed recently, if another is available. */
static void skip_failed(const struct table *table,
                        struct route *route,
                        int64_t now_ms)
{
    size_t next = next_replica(table, route, route->leader, now_ms);

    if (has_just_failed(replica(table, route, route->leader), now_ms) &&
        !has_just_failed(replica(table, route, next), now_ms)) {
        believe(route, next, REASON_GUESS);
    }
}

void shard_routes_pick(struct shard_routes *routes,
                       uint32_t shard,
                       struct shard_target *ret_target)
{
    struct table *table = &routes->table;
    int64_t now_ms = clock_mono_ms();
    struct route *route;
    struct node *node;

    assert(shard < shard_routes_count(routes));
    (void)pthread_mutex_lock(&routes->lock);
    route = &table->routes[shard];
    skip_failed(table, route, now_ms);
    node = replica(table, route, route->leader);
    *ret_target =
        (struct shard_target){ .shard = shard,
                               .node = node->id,
                               .n_replicas = route->n_replicas,
                               .peer = node->peer,
                               .leader_generation = route->leader_generation,
                               .request_stamp = ++routes->clock,
                               .picked_ms = now_ms };
    (void)pthread_mutex_unlock(&routes->lock);
}

/* NULL: the node is not in the map any more. */
static struct node *note_answer_locked(struct shard_routes *routes,
                                       const struct shard_target *target)
{
    struct node *node = find_node(&routes->table, target->node);

    if (node != NULL) {
        node->attr_stamp = ++routes->clock;
        node->is_failing = false;
    }
    return node;
}

void shard_routes_replied(struct shard_routes *routes,
                          const struct shard_target *target)
{
    struct table *table = &routes->table;
    struct route *route;
    size_t index;

    (void)pthread_mutex_lock(&routes->lock);
    route = &table->routes[target->shard];
    index = find_replica(table, route, target->node);
    /* A reply that was delayed does not identify the current leader. */
    if (note_answer_locked(routes, target) != NULL &&
        index < route->n_replicas &&
        (route->leader_generation == target->leader_generation ||
         route->reason != REASON_ANSWER)) {
        believe(route, index, REASON_ANSWER);
    }
    (void)pthread_mutex_unlock(&routes->lock);
}

static bool follow_locked(struct table *table,
                          struct route *route,
                          const struct shard_target *target,
                          uint32_t leader)
{
    int64_t now_ms = clock_mono_ms();
    size_t named = find_replica(table, route, leader);
    size_t refused = find_replica(table, route, target->node);

    if (route->leader_generation != target->leader_generation &&
        route->leader != refused) {
        return route->reason != REASON_GUESS; /* already updated */
    }
    if (named < route->n_replicas && named != refused &&
        !has_just_failed(replica(table, route, named), now_ms)) {
        believe(route, named, REASON_TOLD);
        return true;
    }
    if (refused < route->n_replicas) {
        believe(route, next_replica(table, route, refused, now_ms),
                REASON_GUESS);
    }
    return false;
}

bool shard_routes_not_leader(struct shard_routes *routes,
                             const struct shard_target *target,
                             uint32_t leader)
{
    struct table *table = &routes->table;
    bool at_once;

    (void)pthread_mutex_lock(&routes->lock);
    (void)note_answer_locked(routes, target);
    at_once =
        follow_locked(table, &table->routes[target->shard], target, leader);
    (void)pthread_mutex_unlock(&routes->lock);
    return at_once;
}

void shard_routes_failed(struct shard_routes *routes,
                         const struct shard_target *target)
{
    struct table *table = &routes->table;
    int64_t now_ms = clock_mono_ms();
    struct route *route;
    struct node *node;

    (void)pthread_mutex_lock(&routes->lock);
    route = &table->routes[target->shard];
    node = find_node(table, target->node);
    if (node != NULL && node->attr_stamp < target->request_stamp) {
        node->is_failing = true;
        node->failed_ms = now_ms;
    }
    if (replica(table, route, route->leader)->id == target->node) {
        believe(route, next_replica(table, route, route->leader, now_ms),
                REASON_GUESS);
    }
    (void)pthread_mutex_unlock(&routes->lock);
}

bool shard_routes_is_stuck(struct shard_routes *routes,
                           const struct shard_target *target,
                           int64_t attempt_timeout_ms)
{
    struct table *table = &routes->table;
    const struct route *route;
    const struct node *node;
    bool is_stuck;

    (void)pthread_mutex_lock(&routes->lock);
    route = &table->routes[target->shard];
    node = find_node(table, target->node);
    is_stuck = node == NULL ||
               (route->reason == REASON_ANSWER &&
                replica(table, route, route->leader)->id != target->node) ||
               (node->attr_stamp < target->request_stamp &&
                clock_mono_ms() - target->picked_ms >= attempt_timeout_ms);
    (void)pthread_mutex_unlock(&routes->lock);
    return is_stuck;
}
