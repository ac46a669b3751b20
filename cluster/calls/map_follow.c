#include "cluster/calls/map_follow.h"

#include <errno.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/map/id_list.h"
#include "cluster/map/map_delta.h"
#include "cluster/map/topology.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/mix64.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"

constexpr int GRACE_MS = 5000; /* allowance for the reply to arrive */

/* The backoff after failures, and the delay after a node has replied at once
 * instead of holding the long poll. */
constexpr int REST_MIN_MS = 100;
constexpr int REST_MAX_MS = 3000;
constexpr int REST_EARLY_MS = 500;

constexpr int REFUSAL_PERIOD_MS = 600000;

/* How long a node whose parents fail polls the replicas instead. */
constexpr int DETOUR_MS = 10000;

/* A parent rarely lacks a map that its substitute has, so it holds a request
 * for longer. */
constexpr unsigned PARENT_WAIT_MS = 4000;

/* A replica polls a node that is none briefly, in one of so many steps. */
constexpr int OUTSIDER_MS = 1000;
constexpr unsigned OUTSIDER_STEPS = 2;
constexpr unsigned LARGE_OUTSIDER_STEPS = 8;

/* The number of turns that come before those of the replicas. */
static size_t count_parents(const struct map_follow *follow,
                            const struct cluster_map *map)
{
    const struct cluster_shard *shard = &map->shards[0];

    return topology_is_large(map) &&
                   topology_parent(map, follow->self, 0) != nullptr &&
                   !id_list_has32(shard->replicas, shard->n_replicas,
                                  follow->self)
               ? 2
               : 0;
}

/* The nearest ancestor that should be running, or NULL. */
static const struct cluster_node *find_ancestor(const struct cluster_map *map,
                                                uint32_t self,
                                                unsigned which)
{
    const struct cluster_node *node = topology_parent(map, self, which);

    while (node != nullptr && node->is_dead) {
        node = topology_parent(map, node->id, which);
    }
    return node;
}

/* The next node to poll, or NULL if there is no other node. */
static const struct cluster_node *find_node(struct map_follow *follow,
                                            const struct cluster_map *map)
{
    const struct cluster_shard *shard = &map->shards[0];
    size_t n_parents = count_parents(follow, map);
    size_t n_first = n_parents + shard->n_replicas;
    size_t n_others = map->n_nodes;
    size_t offset = 0;

    if (topology_is_large(
            map)) { /* a few others at a time, and not the same for all */
        n_others = TOPOLOGY_FAN_OUT;
        offset = (size_t)mix64((uint64_t)clock_mono_ns());
    }
    for (size_t i = 0; i < n_first + n_others; i++) {
        size_t turn = (follow->turn + i) % (n_first + n_others);
        const struct cluster_node *node;

        if (turn < n_parents) {
            node = find_ancestor(map, follow->self, (unsigned)turn);
        } else if (turn < n_first) {
            node = cluster_map_node(map, shard->replicas[turn - n_parents]);
        } else {
            node = &map->nodes[(offset + turn - n_first) % map->n_nodes];
        }
        if (node != nullptr && node->id != follow->self) {
            follow->turn = turn;
            return node;
        }
    }
    return nullptr;
}

/* The listed replicas may all be new, and be dropped again before they have
 * applied the log. Only their predecessors then have the newer map, and all
 * others wait for the listed ones. Returns NULL if no such poll is due. */
static const struct cluster_node *find_outsider(struct map_follow *follow,
                                                const struct cluster_map *map)
{
    const struct cluster_shard *shard = &map->shards[0];
    unsigned period =
        topology_is_large(map) ? LARGE_OUTSIDER_STEPS : OUTSIDER_STEPS;

    if (!id_list_has32(shard->replicas, shard->n_replicas, follow->self) ||
        ++follow->n_steps % period != 0) {
        return nullptr;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        const struct cluster_node *node =
            &map->nodes[(follow->self + follow->outsider_turn++) %
                        map->n_nodes];

        if (!node->is_dead && node->incarnation != 0 &&
            !id_list_has32(shard->replicas, shard->n_replicas, node->id)) {
            return node;
        }
    }
    return nullptr;
}

/* After a reply. The node may be partitioned from the others, so the next turn
 * is another's. */
static void rotate(struct map_follow *follow, const struct cluster_map *map)
{
    size_t n_parents = count_parents(follow, map);

    if (follow->turn < n_parents) {
        follow->turn = (follow->turn + 1) % n_parents;
    } else if (n_parents > 0 && clock_mono_ms() >= follow->return_ms) {
        follow->return_ms = clock_mono_ms() + DETOUR_MS;
        follow->turn = 0;
    } else {
        follow->turn = n_parents + (follow->turn - n_parents + 1) %
                                       map->shards[0].n_replicas;
    }
}

/* Errors: as map_follow_step() */
static int take_map(const Gabion__ClusterMap *message,
                    const struct cluster_map *known,
                    struct cluster_map **ret_newer)
{
    struct errmsg why = { "" };
    struct cluster_map *map;
    int rc;

    if (message == nullptr || message->version <= known->version) {
        return -EAGAIN;
    }
    rc = cluster_map_decode(message, &map, &why);
    if (rc == 0 && map->id != known->id) {
        cluster_map_unref(map);
        rc = -EINVAL;
    }
    if (rc != 0) {
        log_debug("received an invalid cluster map error=\"%s\"", why.text);
        return rc;
    }
    *ret_newer = map;
    return 0;
}

/* The same version can have other content after a recovery, or for a client
 * whose rights have changed. Errors: as map_follow_step() */
static int take_delta(struct map_follow *follow,
                      ProtobufCBinaryData delta,
                      const struct cluster_map *known,
                      struct cluster_map **ret_newer)
{
    Gabion__ClusterMap *old = cluster_map_encode(known);
    Gabion__ClusterMap *new = nullptr;
    int rc = old != nullptr ? map_delta_apply(old, delta, &new) : -ENOMEM;

    follow->needs_whole = rc == -EBADMSG;
    if (rc == 0) {
        rc = take_map(new, known, ret_newer);
    }
    gabion__cluster_map__free_unpacked(new, nullptr);
    gabion__cluster_map__free_unpacked(old, nullptr);
    return follow->needs_whole ? -EINVAL : rc;
}

/* Errors: as map_follow_step() */
static int take_reply(struct map_follow *follow,
                      const Gabion__GetMapReply *reply,
                      const struct cluster_map *known,
                      struct cluster_map **ret_newer)
{
    if (reply->error != 0) {
        return reply->error > 0 && reply->error < 4096 ? -reply->error
                                                       : -EINVAL;
    }
    if (reply->delta.len > 0) {
        return take_delta(follow, reply->delta, known, ret_newer);
    }
    follow->needs_whole &= reply->map == nullptr;
    return take_map(reply->map, known, ret_newer);
}

/* Every long-running program follows the map, so it reports here why its
 * identity has stopped working. */
static void log_refusal(const struct cluster_node *node, const char *reason)
{
    static struct log_limit limit;
    uint64_t n_more;

    if (log_limit_allow(&limit, REFUSAL_PERIOD_MS, &n_more) != 0) {
        log_warn("access denied by=%s reason=\"%s\"", node->address, reason);
    }
}

static uint32_t choose_wait_ms(const struct map_follow *follow,
                               const struct cluster_map *known)
{
    return follow->waits_long ? MAP_FOLLOW_LONG_WAIT_MS
           : follow->turn < count_parents(follow, known) ? PARENT_WAIT_MS
                                                         : MAP_FOLLOW_WAIT_MS;
}

static int ask(struct map_follow *follow,
               const struct cluster_node *node,
               const struct cluster_map *known,
               uint32_t wait_ms,
               struct cluster_map **ret_newer)
{
    Gabion__GetMapRequest request =
        GET_MAP_REQUEST(.protocol = CLUSTER_PROTOCOL, .follows_slots = true,
                        .feature_level = FEATURE_LEVEL_MAX,
                        .cluster = known->id, .known = known->version,
                        .wait_ms = wait_ms,
                        .takes_delta =
                            topology_is_large(known) && !follow->needs_whole);
    struct rpc_call call = {
        RPC_CALL(rpc_cluster_get_map, &request),
        .lane = RPC_CONTROL,
        .deadline_ms =
            clock_mono_ms() + wait_ms + (wait_ms > 0 ? GRACE_MS : OUTSIDER_MS),
    };
    struct rpc_peer *peer;
    int rc = rpc_client_node(follow->rpc, node->id, node->address, &peer);

    if (rc != 0) {
        return rc;
    }
    rc = rpc_call_long_poll(follow->rpc, peer, &call, follow->should_abort,
                            follow->context);
    if (rc == 0) {
        rc = take_reply(follow, (const Gabion__GetMapReply *)call.reply, known,
                        ret_newer);
    } else if (rc == -EACCES) {
        errmsg_set(&follow->refusal, "%s", rpc_call_reason(&call));
        log_refusal(node, follow->refusal.text);
    }
    rpc_call_clear(&call);
    return rc;
}

int map_follow_step(struct map_follow *follow,
                    const struct cluster_map *known,
                    struct cluster_map **ret_newer,
                    int64_t *ret_delay_ms)
{
    const struct cluster_node *outsider = find_outsider(follow, known);
    const struct cluster_node *node = find_node(follow, known);
    int64_t begin_ms = clock_mono_ms();
    int rc;

    *ret_delay_ms = REST_MAX_MS;
    if (node == nullptr) {
        return -ENOENT;
    }
    if (follow->should_abort(follow->context)) {
        return -ECANCELED;
    }
    if (outsider != nullptr) {
        *ret_delay_ms = 0;
        return ask(follow, outsider, known, 0, ret_newer);
    }
    rc = ask(follow, node, known, choose_wait_ms(follow, known), ret_newer);
    if (rc == 0 || rc == -EAGAIN) {
        bool is_early = clock_mono_ms() - begin_ms < REST_EARLY_MS;

        follow->pause_ms = 0;
        *ret_delay_ms = rc == -EAGAIN && is_early ? REST_EARLY_MS : 0;
        rotate(follow, known);
        return rc;
    }
    follow->turn++;
    follow->pause_ms = backoff_next(follow->pause_ms, REST_MIN_MS, REST_MAX_MS);
    *ret_delay_ms = follow->pause_ms;
    return rc;
}
