#include "storaged/meta/jobs/instance_poll.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/map/topology.h"
#include "common/checksum.h"
#include "common/clock.h"
#include "common/thread/lock_guard.h"
#include "proto/stubs.pb-c.h"
#include "storaged/meta/jobs/heal_nodes.h"

constexpr int TIMEOUT_MS = 5000;

/* In a large cluster: the calls of a round, and how many nodes it queries in
 * turn while blocks are being written, for recent samples. */
constexpr unsigned ROUND_CALLS_MAX = 512;
constexpr unsigned BUSY_TURNS = 64;

/* Samples kept for each node, and the least time between the older ones. */
constexpr unsigned SAMPLES_MAX = 64;
constexpr int SAMPLE_STEP_MS = 1500;

/* All blocks that the node had stored at `ms` are below `log_end`. */
struct sample {
    uint64_t log_end;
    int64_t ms;
};

struct polled_node {
    uint32_t id;
    bool is_current;   /* `result` is not out of date */
    bool is_expected;  /* the map lists it as running */
    bool has_grown;    /* its log, since the last round */
    uint64_t identity; /* a hash of its entry in the map */
    int64_t sent_ms;   /* of the last request */
    struct polled_instance result;
    struct sample samples[SAMPLES_MAX]; /* of result.current, oldest first */
    size_t n_samples;
};

struct instance_poll {
    _Atomic uint8_t expired[(UINT16_MAX + 1) / 8]; /* bits, by node id */

    /* Guards what follows. It is held while waiting for replies, so that
     * concurrent callers use the results of the same round. */
    pthread_mutex_t lock;
    struct heal_nodes *nodes;    /* owned */
    struct polled_node *results; /* owned: one for each of `nodes` */
    size_t n_results;
    uint64_t cluster;
    uint64_t map_version; /* 0: there is no map yet */
    int64_t next_round_ms;
    bool is_large;
    size_t turn;  /* the next node to query without a cause */
    size_t first; /* where the last round has ended */
};

static void add_sample(struct polled_node *polled, uint64_t log_end)
{
    struct sample *samples = polled->samples;
    size_t n = polled->n_samples;

    polled->has_grown = n > 0 && samples[n - 1].log_end != log_end;
    if ((n > 0 && samples[n - 1].log_end == log_end) ||
        (n > 1 && samples[n - 1].ms - samples[n - 2].ms < SAMPLE_STEP_MS)) {
        n--;
    } else if (n == SAMPLES_MAX) {
        memmove(samples, samples + 1, --n * sizeof *samples);
    }
    samples[n] = (struct sample){ log_end, polled->sent_ms };
    polled->n_samples = n + 1;
}

/* The time of the last sample that the restart has left intact, or 0. */
static int64_t find_intact_ms(const struct polled_node *polled,
                              const Gabion__NodeStatsReply *reply)
{
    if (reply->last_instance != polled->result.current) {
        return 0;
    }
    for (size_t i = polled->n_samples; i-- > 0;) {
        if (polled->samples[i].log_end <= reply->intact_end) {
            return polled->samples[i].ms;
        }
    }
    return 0;
}

static void begin_instance(struct polled_node *polled,
                           const Gabion__NodeStatsReply *reply)
{
    polled->result = (struct polled_instance){
        .current = reply->instance,
        .previous = reply->previous_instance,
        .last = reply->last_instance,
        .intact_ms = find_intact_ms(polled, reply),
        .started_ms =
            clock_mono_ms() - (int64_t)(reply->serving_ms & INT64_MAX),
    };
    polled->n_samples = 0;
}

/* heal_node.answered */
static int take_reply(struct heal_node *node, const ProtobufCMessage *message)
{
    const Gabion__NodeStatsReply *reply = (const void *)message;
    struct polled_node *polled = node->context;

    if (reply->error != 0 || reply->node != node->id) {
        return -EIO;
    }
    if (reply->instance != polled->result.current) {
        begin_instance(polled, reply);
    }
    if (reply->log_end != 0) {
        add_sample(polled, reply->log_end);
    }
    polled->is_current = true;
    return 0;
}

void instance_poll_expire(struct instance_poll *poll, uint32_t node)
{
    if (node <= UINT16_MAX) {
        (void)atomic_fetch_or(&poll->expired[node / 8],
                              (uint8_t)(1u << node % 8));
    }
}

static bool take_expiry(struct instance_poll *poll, uint32_t node)
{
    uint8_t bit = (uint8_t)(1u << node % 8);

    return (atomic_fetch_and(&poll->expired[node / 8], (uint8_t)~bit) & bit) !=
           0;
}

void instance_poll_expire_all(struct instance_poll *poll)
{
    LOCK_GUARD(&poll->lock);
    for (size_t i = 0; poll->is_large && i < poll->n_results; i++) {
        poll->results[i].is_current = false;
        instance_poll_expire(poll, poll->results[i].id);
    }
}

/* The turns also find a start whose report a deposed leader has accepted. */
static void expire_in_turn_locked(struct instance_poll *poll)
{
    size_t n_turns = 1;

    for (size_t i = 0; i < poll->n_results; i++) {
        n_turns = poll->results[i].has_grown ? BUSY_TURNS : n_turns;
        poll->results[i].has_grown = false;
    }
    while (poll->n_results > 0 && n_turns-- > 0) {
        instance_poll_expire(poll,
                             poll->results[poll->turn++ % poll->n_results].id);
    }
}

static bool is_due_locked(struct instance_poll *poll,
                          const struct heal_node *node,
                          const struct polled_node *polled)
{
    if (!poll->is_large || take_expiry(poll, node->id)) {
        return true;
    }
    return polled->is_expected &&
           (!polled->is_current || node->retry_ms != 0) &&
           heal_node_is_ready(node);
}

/* Cancel the calls in flight, and discard the results of their nodes. */
static void cancel_locked(struct instance_poll *poll, bool discards_all)
{
    size_t n;
    const struct heal_node *nodes = heal_nodes_all(poll->nodes, &n);

    for (size_t i = 0; i < n; i++) {
        if (discards_all || nodes[i].is_calling) {
            poll->results[i].is_current = false;
        }
    }
    heal_nodes_cancel(poll->nodes);
}

void instance_poll_cancel(struct instance_poll *poll)
{
    LOCK_GUARD(&poll->lock);
    cancel_locked(poll, false);
}

static void run_round_locked(struct instance_poll *poll)
{
    Gabion__NodeStatsRequest request =
        NODE_STATS_REQUEST(.cluster = poll->cluster, .instance_only = true);
    int64_t begin_ms = clock_mono_ms();
    size_t n_left = poll->is_large ? ROUND_CALLS_MAX : SIZE_MAX;
    size_t n;
    struct heal_node *nodes = heal_nodes_all(poll->nodes, &n);

    /* Replies that were left uncollected for this long are out of date. */
    if (begin_ms - poll->next_round_ms > TIMEOUT_MS) {
        cancel_locked(poll, !poll->is_large);
    }
    expire_in_turn_locked(poll);
    for (size_t n_seen = 0; n_seen < n && n_left > 0; n_seen++) {
        size_t i = poll->first++ % n;

        if (!nodes[i].is_calling &&
            is_due_locked(poll, &nodes[i], &poll->results[i])) {
            n_left--;
            poll->results[i].sent_ms = begin_ms;
            nodes[i].context = &poll->results[i];
            nodes[i].on_reply = take_reply;
            heal_node_call(&nodes[i], &rpc_block_node_stats, &request.base,
                           TIMEOUT_MS);
        }
    }
    do {
        heal_nodes_wait(poll->nodes);
    } while (heal_nodes_are_calling(poll->nodes) &&
             clock_mono_ms() - begin_ms < HEAL_BUSY_MS);
    poll->next_round_ms = clock_mono_ms() + INSTANCE_POLL_PERIOD_MS;
}

void instance_poll_refresh(struct instance_poll *poll)
{
    LOCK_GUARD(&poll->lock);
    if (clock_mono_ms() >= poll->next_round_ms) {
        run_round_locked(poll);
    }
}

struct polled_instance instance_poll_get(struct instance_poll *poll,
                                         uint32_t node)
{
    struct polled_instance result = { 0 };
    const struct heal_node *found;

    LOCK_GUARD(&poll->lock);
    found = heal_nodes_find(poll->nodes, node);
    /* A node in backoff has failed its last query. */
    if (found != nullptr && found->retry_ms == 0) {
        size_t n;
        const struct polled_node *polled =
            &poll->results[found - heal_nodes_all(poll->nodes, &n)];

        result = polled->is_current ? polled->result : result;
    }
    return result;
}

/* Give `results` the nodes of `map`, with what is known of them. Both lists are
 * in the order of the ids. */
static void carry_over(struct instance_poll *poll,
                       const struct cluster_map *map,
                       struct polled_node *results)
{
    size_t old = 0;

    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node = &map->nodes[i];
        uint64_t identity =
            node->incarnation + node->is_dead +
            checksum_crc32c(node->address, strlen(node->address));
        uint32_t id = node->id;

        while (old < poll->n_results && poll->results[old].id < id) {
            old++;
        }
        if (old < poll->n_results && poll->results[old].id == id) {
            results[i] = poll->results[old];
        }
        results[i].id = id;
        if (results[i].identity != identity) {
            results[i].identity = identity;
            results[i].is_current = false;
            instance_poll_expire(poll, id);
        }
        results[i].is_expected = !node->is_dead && node->incarnation != 0;
    }
}

static int set_map_locked(struct instance_poll *poll,
                          const struct cluster_map *map)
{
    struct polled_node *results = calloc(map->n_nodes, sizeof *results);
    int rc;

    cancel_locked(poll, !poll->is_large);
    rc = results != nullptr ? heal_nodes_set_map(poll->nodes, map) : -ENOMEM;
    if (rc != 0) {
        free(results);
        return rc;
    }
    carry_over(poll, map, results);
    free(poll->results);
    poll->results = results;
    poll->n_results = map->n_nodes;
    poll->cluster = map->id;
    poll->is_large = topology_is_large(map);
    poll->map_version = map->version;
    poll->next_round_ms = 0;
    return 0;
}

int instance_poll_set_map(struct instance_poll *poll,
                          const struct cluster_map *map)
{
    LOCK_GUARD(&poll->lock);
    return map->version > poll->map_version ? set_map_locked(poll, map) : 0;
}

int instance_poll_new(struct rpc_client *rpc, struct instance_poll **ret_poll)
{
    struct instance_poll *poll = calloc(1, sizeof *poll);
    int rc = poll != nullptr ? heal_nodes_new(rpc, &poll->nodes) : -ENOMEM;

    if (rc != 0) {
        free(poll);
        return rc;
    }
    (void)pthread_mutex_init(&poll->lock, nullptr);
    *ret_poll = poll;
    return 0;
}

void instance_poll_free(struct instance_poll *poll)
{
    if (poll == nullptr) {
        return;
    }
    heal_nodes_cancel(poll->nodes);
    heal_nodes_free(poll->nodes);
    free(poll->results);
    (void)pthread_mutex_destroy(&poll->lock);
    free(poll);
}
