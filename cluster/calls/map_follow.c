#include "cluster/calls/map_follow.h"

#include <errno.h>

#include "cluster/calls/cluster_client.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "proto/stubs.pb-c.h"

#define GRACE_MS 5000 /* allowance for the reply to arrive */

/* The backoff after failures, and the delay after a node has replied at once
 * instead of holding the long poll. */
#define REST_MIN_MS   100
#define REST_MAX_MS   3000
#define REST_EARLY_MS 500

#define REFUSAL_PERIOD_MS 600000

/* The next node to poll, or NULL if there is no other node. */
static const struct cluster_node *find_node(struct map_follow *follow,
                                            const struct cluster_map *map)
{
    const struct cluster_shard *shard = &map->shards[0];
    size_t n = shard->n_replicas + map->n_nodes;

    for (size_t i = 0; i < n; i++) {
        size_t turn = (follow->turn + i) % n;
        const struct cluster_node *node =
            turn < shard->n_replicas
                ? cluster_map_node(map, shard->replicas[turn])
                : &map->nodes[turn - shard->n_replicas];

        if (node->id != follow->self) {
            follow->turn = turn;
            return node;
        }
    }
    return NULL;
}

/* Errors: as map_follow_step() */
static int take_reply(const Gabion__GetMapReply *reply,
                      const struct cluster_map *known,
                      struct cluster_map **ret_newer)
{
    struct errmsg why = { "" };
    struct cluster_map *map;
    int rc;

    if (reply->error != 0) {
        return reply->error > 0 && reply->error < 4096 ? -reply->error
                                                       : -EINVAL;
    }
    if (reply->map == NULL || reply->map->version <= known->version) {
        return -EAGAIN;
    }
    rc = cluster_map_decode(reply->map, &map, &why);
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

static int ask(struct map_follow *follow,
               const struct cluster_node *node,
               const struct cluster_map *known,
               struct cluster_map **ret_newer)
{
    uint32_t wait_ms =
        follow->waits_long ? MAP_FOLLOW_LONG_WAIT_MS : MAP_FOLLOW_WAIT_MS;
    Gabion__GetMapRequest request =
        GET_MAP_REQUEST(.protocol = CLUSTER_PROTOCOL, .follows_slots = true,
                        .feature_level = FEATURE_LEVEL_MAX,
                        .cluster = known->id, .known = known->version,
                        .wait_ms = wait_ms);
    struct rpc_call call = {
        RPC_CALL(rpc_cluster_get_map, &request),
        .lane = RPC_CONTROL,
        .deadline_ms = clock_mono_ms() + wait_ms + GRACE_MS,
    };
    struct rpc_peer *peer;
    int rc = rpc_client_node(follow->rpc, node->id, node->address, &peer);

    if (rc != 0) {
        return rc;
    }
    rc = rpc_call_long_poll(follow->rpc, peer, &call, follow->should_abort,
                            follow->context);
    if (rc == 0) {
        rc = take_reply((const Gabion__GetMapReply *)call.reply, known,
                        ret_newer);
    } else if (rc == -EACCES) {
        log_refusal(node, rpc_call_reason(&call));
    }
    rpc_call_clear(&call);
    return rc;
}

int map_follow_step(struct map_follow *follow,
                    const struct cluster_map *known,
                    struct cluster_map **ret_newer,
                    int64_t *ret_delay_ms)
{
    const struct cluster_node *node = find_node(follow, known);
    int64_t begin_ms = clock_mono_ms();
    int rc;

    *ret_delay_ms = REST_MAX_MS;
    if (node == NULL) {
        return -ENOENT;
    }
    if (follow->should_abort(follow->context)) {
        return -ECANCELED;
    }
    rc = ask(follow, node, known, ret_newer);
    if (rc == 0 || rc == -EAGAIN) {
        bool is_early = clock_mono_ms() - begin_ms < REST_EARLY_MS;

        follow->pause_ms = 0;
        *ret_delay_ms = rc == -EAGAIN && is_early ? REST_EARLY_MS : 0;
        /* Rotate, in case this replica is partitioned from the others. */
        follow->turn = (follow->turn + 1) % known->shards[0].n_replicas;
        return rc;
    }
    follow->turn++;
    follow->pause_ms = backoff_next(follow->pause_ms, REST_MIN_MS, REST_MAX_MS);
    *ret_delay_ms = follow->pause_ms;
    return rc;
}
