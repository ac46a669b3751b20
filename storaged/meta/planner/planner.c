#include "storaged/meta/planner/planner.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/calls/key_client.h"
#include "cluster/map/cluster_keys.h"
#include "cluster/map/id_list.h"
#include "cluster/map/topology.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"
#include "common/object/policy.h"
#include "common/rpc/rpc_message.h"
#include "common/rpc_address.h"
#include "common/sorted.h"
#include "proto/metadata.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/access/access.h"
#include "storaged/membership/map_place.h"
#include "storaged/meta/planner/planner_internal.h"
#include "storaged/meta/query/meta_read.h"
#include "storaged/meta/shard/meta_reply.h"
#include "storaged/state/data_keys.h"

constexpr unsigned TRIES = 4; /* on concurrent map changes */
constexpr int POLL_MS = 1000; /* between checks for unresponsive nodes */

/* The hosts that are asked before encryption is set. */
constexpr unsigned EXPOSURE_HOSTS_MAX = 8;

/* A map must fit into a reply. */
constexpr unsigned MAP_SIZE_MAX = RPC_MESSAGE_SIZE_MAX - (256u << 10);

/* In a large cluster, the time after an announcement in which more can gather.
 * It is less than their timeout. */
constexpr int GATHER_MS = 400;

/* When a node was last seen. */
struct seen {
    uint32_t node;
    int64_t up_ms; /* clock_mono_ms() */
};

/* --------------------------------------------------------------------- map */

int planner_read_map(struct planner *planner, struct cluster_map **ret_map)
{
    return SHARD_QUERY(planner->job.shard, meta_read_map, ret_map);
}

/* Replace the current map with `map`, of the next version. Errors: -ESTALE the
 * current map has changed; -EINVAL `map` is invalid; those of shard_run() */
static int set_map(struct planner *planner,
                   const Gabion__ClusterMap *map,
                   struct errmsg *msg)
{
    Gabion__SetMap body = GABION__SET_MAP__INIT;
    struct cluster_map *checked = nullptr;
    int rc = cluster_map_decode(map, &checked, msg);

    if (rc != 0) {
        return rc;
    }
    cluster_map_unref(checked);
    body.version = map->version - 1;
    body.map.len = gabion__cluster_map__get_packed_size(map);
    if (body.map.len > MAP_SIZE_MAX) {
        errmsg_set(msg,
                   "the cluster map would exceed %u bytes: use fewer classes "
                   "or narrower policies",
                   MAP_SIZE_MAX);
        return -E2BIG;
    }
    body.map.data = malloc(body.map.len);
    if (body.map.data == nullptr) {
        return -ENOMEM;
    }
    (void)gabion__cluster_map__pack(map, body.map.data);
    rc = shard_run_op(planner->job.shard, GABION__OP__BODY_SET_MAP, &body);
    free(body.map.data);
    return rc;
}

static int change_once(struct planner *planner,
                       planner_edit *edit,
                       const void *context,
                       struct errmsg *msg)
{
    struct cluster_map *map = nullptr;
    Gabion__ClusterMap *message;
    int rc = planner_read_map(planner, &map);

    if (rc != 0) {
        return rc;
    }
    message = cluster_map_encode(map);
    cluster_map_unref(map);
    if (message == nullptr) {
        return -ENOMEM;
    }
    message->feature_level = MAX(message->feature_level, FEATURE_LEVEL_FLOOR);
    rc = edit(planner, message, context, msg);
    if (rc == 0) {
        map_place_allow_growth(message);
        rc = set_map(planner, message, msg);
    }
    gabion__cluster_map__free_unpacked(message, nullptr);
    return rc == -EALREADY ? 0 : rc;
}

int planner_change(struct planner *planner,
                   planner_edit *edit,
                   const void *context,
                   struct errmsg *msg)
{
    int rc = -ESTALE;

    for (unsigned i = 0; i < TRIES && rc == -ESTALE; i++) {
        rc = change_once(planner, edit, context, msg);
    }
    return rc == -ESTALE ? -EREMCHG : rc;
}

void planner_reply(struct rpc_request *rpc, int rc, const struct errmsg *msg)
{
    if (shard_has_stepped_down(rc)) {
        meta_reply_not_leader(rpc, 0);
    } else {
        meta_reply_error(rpc, -rc,
                         msg->text[0] != '\0' || rc == 0 ? msg->text : nullptr);
    }
}

/* ---------------------------------------------------------- admit a policy */

struct admission {
    uint32_t policy;
    uint32_t *key; /* borrowed: number of the key, if it needs one */
};

/* Encrypted files must stay readable when a node is lost or unreachable, so a
 * majority of the nodes must have the key. */
static int check_spread(const struct planner *planner,
                        const Gabion__ClusterMap *map,
                        const Gabion__DataKey *key,
                        struct errmsg *msg)
{
    size_t n_nodes = 0;
    size_t n_have = 0;
    size_t n_lack = 0;

    for (size_t i = 0; i < map->n_node; i++) {
        const Gabion__Node *node = map->node[i];
        bool is_up = !node->dead && planner_nodes_is_up(planner, node->id);
        int rc = node->id == planner->job.host->node ? 0 : -EHOSTUNREACH;

        n_nodes += !node->dead;
        if (is_up && node->id != planner->job.host->node) {
            rc = key_client_confirm(planner->job.host->rpc, node->id,
                                    node->address, map->id, key);
        }
        n_have += rc == 0;
        n_lack += rc == -ENOKEY;
    }
    if (2 * n_have > n_nodes) {
        return 0;
    }
    if (n_lack == 0) {
        errmsg_set(
            msg,
            "only %zu of %zu nodes have confirmed encryption key %" PRIu32
            ": the others are down or cannot read their key files, see gabion "
            "status",
            n_have, n_nodes, key->number);
        return -ENOKEY;
    }
    errmsg_set(msg,
               "only %zu of %zu nodes have encryption key %" PRIu32
               ": copy the key file from node %" PRIu32 " to all nodes",
               n_have, n_nodes, key->number, planner->job.host->node);
    return -ENOKEY;
}

/* Only the nodes of `gabion server` know whether its disks have the keys. It
 * has created its cluster, so it is among the hosts with the lowest nodes.
 * Errors: -EKEYREJECTED */
static int check_unexposed(const struct planner *planner,
                           const Gabion__ClusterMap *map,
                           struct errmsg *msg)
{
    uint64_t hosts[EXPOSURE_HOSTS_MAX];
    size_t n = 0;

    for (size_t i = 0; i < map->n_node && n < EXPOSURE_HOSTS_MAX; i++) {
        const Gabion__Node *node = map->node[i];
        uint64_t host = rpc_address_host_key(node->address);
        struct errmsg why = { "" };
        int rc = 0;

        if (id_list_has64(hosts, n, host) || node->dead ||
            !planner_nodes_is_up(planner, node->id)) {
            continue;
        }
        if (node->id != planner->job.host->node) {
            rc = key_client_check_unexposed(planner->job.host->rpc, node->id,
                                            node->address, map->id, &why);
        }
        if (rc == -EKEYREJECTED) {
            errmsg_set(msg, "%s", why.text);
            return rc;
        }
        hosts[n++] = host;
    }
    return 0;
}

/* planner_edit; the context is a struct admission. */
static int edit_admit(struct planner *planner,
                      Gabion__ClusterMap *map,
                      const void *context,
                      struct errmsg *msg)
{
    const struct admission *admission = context;
    uint64_t version = map->version + 1;
    int placed = map_place_add_policy(map, admission->policy, msg);
    int keyed;

    if ((placed != 0 && placed != -EALREADY) ||
        !policy_is_encrypted(admission->policy)) {
        return placed;
    }
    keyed = check_unexposed(planner, map, msg);
    if (keyed == 0) {
        keyed = data_keys_activate(planner->job.host->keys, map, admission->key,
                                   msg);
    }
    if (keyed == 0) {
        keyed = check_spread(planner, map, cluster_keys_newest(map), msg);
    }
    if (keyed != 0 && (keyed != -EALREADY || placed != 0)) {
        return keyed;
    }
    map->version = version;
    return 0;
}

static void serve_admit_policy(struct planner *planner, struct rpc_request *rpc)
{
    const Gabion__AdmitPolicyRequest *request =
        (const Gabion__AdmitPolicyRequest *)rpc_request_message(rpc);
    Gabion__AdmitPolicyReply reply;
    const struct admission admission = { request->policy, &reply.key };
    struct errmsg msg = { "" };
    int rc;

    gabion__admit_policy_reply__init(&reply);
    rc = planner_change(planner, edit_admit, &admission, &msg);
    if (rc != 0) {
        planner_reply(rpc, rc, &msg);
        return;
    }
    log_info("storage policy enabled k=%" PRIu32 " m=%" PRIu32 " key=%" PRIu32,
             policy_k(request->policy), policy_m(request->policy), reply.key);
    if (key_version_is_extended(reply.key)) {
        reply.extended_key = reply.key;
        reply.key = 0;
    }
    rpc_reply(rpc, &reply.base, nullptr, 0, 0);
}

/* ------------------------------------------------------- automatic changes */

DEFINE_ORDER(by_node, struct seen, seen, seen->node);

int64_t planner_last_seen(const struct planner *planner,
                          uint32_t node,
                          int64_t now_ms)
{
    const struct seen *seen =
        SEARCH(planner->seen, planner->n_seen, by_node, .node = node);

    return seen != nullptr ? seen->up_ms : now_ms;
}

/* Record which nodes are up. Errors: -ENOMEM */
static int record_seen(struct planner *planner, const struct cluster_map *map)
{
    int64_t now_ms = clock_mono_ms();
    struct seen *seen = calloc(map->n_nodes, sizeof *seen);

    if (seen == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < map->n_nodes; i++) {
        uint32_t node = map->nodes[i].id;

        seen[i].node = node;
        seen[i].up_ms = planner_nodes_is_up(planner, node)
                            ? now_ms
                            : planner_last_seen(planner, node, now_ms);
    }
    free(planner->seen);
    planner->seen = seen;
    planner->n_seen = map->n_nodes;
    return 0;
}

/* Declare dead the nodes that have been unreachable for too long, except those
 * in maintenance and those that were added but never started. */
static void declare_unresponsive_dead(struct planner *planner,
                                      const struct cluster_map *map)
{
    int64_t limit_ms = (int64_t)map->dead_after_s * 1000;
    int64_t now_ms = clock_mono_ms();
    uint32_t nodes[PLACEMENT_NODES_MAX];
    size_t n = 0;
    size_t n_at_once;

    for (size_t i = 0; i < map->n_nodes && limit_ms > 0; i++) {
        const struct cluster_node *node = &map->nodes[i];

        if (node->incarnation != 0 && !node->is_dead &&
            node->maintenance_until_ms == 0 &&
            now_ms - planner_last_seen(planner, node->id, now_ms) > limit_ms) {
            nodes[n++] = node->id;
        }
    }
    n_at_once = topology_is_large(map) ? n : 1;
    for (size_t i = 0; i < n; i += n_at_once) {
        struct errmsg msg = { "" };
        int rc = planner_nodes_mark_dead(planner, &nodes[i], n_at_once, &msg);

        (void)rc; /* tried again */
    }
}

/* planner_edit */
static int edit_places(struct planner *,
                       Gabion__ClusterMap *map,
                       const void *,
                       struct errmsg *)
{
    return map_rearrange(map);
}

static void update_placement(struct planner *planner,
                             const struct cluster_map *map)
{
    struct errmsg msg = { "" };
    int rc;

    if (map->version == planner->placed_version) {
        return;
    }
    rc = planner_change(planner, edit_places, nullptr, &msg);
    if (rc == 0) {
        planner->placed_version = map->version;
    } else {
        log_warn("cannot update the data placement, will retry error=\"%s\"",
                 msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
}

/* Run a step on the newest map, which the step before may have changed. */
static void run_step(struct planner *planner,
                     void (*step)(struct planner *, const struct cluster_map *))
{
    struct cluster_map *map = shard_job_map(&planner->job);

    step(planner, map);
    cluster_map_unref(map);
}

/* Make the automatic changes. Returns the delay until the next check. */
static int64_t maintain(struct planner *planner)
{
    struct cluster_map *map;
    int64_t delay_ms;

    if (planner->job.host->term == 0) {
        planner->n_seen = 0; /* a new leader restarts all timeouts */
        return POLL_MS;
    }
    map = shard_job_map(&planner->job);
    if (record_seen(planner, map) == 0) {
        declare_unresponsive_dead(planner, map);
    }
    planner_admin_end_maintenance(planner, map);
    update_placement(planner, map);
    run_step(planner, planner_weights_measure);
    run_step(planner, planner_spill_watch);
    run_step(planner, planner_crowding_watch);
    run_step(planner, planner_feature_raise);
    run_step(planner, planner_clients_maintain);
    delay_ms = planner_slots_advance(planner, map);
    cluster_map_unref(map);
    return MIN(delay_ms, POLL_MS);
}

/* -------------------------------------------------------------- the thread */

static void run_request(struct planner *planner, struct rpc_request *rpc)
{
    static void (*const serve[])(struct planner *, struct rpc_request *) = {
        RPC_HANDLERS(RPCS_OF_PLANNER)
    };

    if (planner->job.host->term == 0) {
        meta_reply_not_leader(rpc, 0);
        return;
    }
    access_log_change(rpc);
    serve[rpc_request_method(rpc)->id](planner, rpc);
}

/* Returns whether to continue. Each version of a large map costs all nodes
 * time, so nodes that start together share one. */
static bool run_requests(struct planner *planner)
{
    struct shard_job_request requests[PLANNER_BATCH_MAX];
    struct cluster_map *map = shard_job_map(&planner->job);
    bool is_large = topology_is_large(map);
    int64_t wait_ms = planner->gathers_until_ms - clock_mono_ms();
    size_t n;

    cluster_map_unref(map);
    if (wait_ms > 0) {
        worker_wake_in(&planner->job.worker, wait_ms);
        return false;
    }
    n = shard_job_take(&planner->job, is_large ? PLANNER_BATCH_MAX : 1,
                       requests);
    if (is_large && planner_nodes_announce_all(planner, requests, n) > 0) {
        planner->gathers_until_ms = clock_mono_ms() + GATHER_MS;
    }
    for (size_t i = 0; i < n; i++) {
        run_request(planner, requests[i].rpc);
    }
    return n > 0;
}

/* worker_step */
static int64_t plan(void *context)
{
    struct planner *planner = context;
    int64_t until_ms = clock_mono_ms() + POLL_MS;

    planner_recovery_run(planner);
    while (!worker_is_stopping(&planner->job.worker) && run_requests(planner)) {
        /* A stream of requests must not starve maintain(). */
        if (clock_mono_ms() >= until_ms) {
            worker_wake(&planner->job.worker);
            break;
        }
    }
    return worker_is_stopping(&planner->job.worker) ? -1 : maintain(planner);
}

void planner_serve(struct planner *planner, struct rpc_request *rpc)
{
    int rc;

    if (planner == nullptr) {
        meta_reply_error(rpc, EINVAL,
                         "cluster map requests must be sent to shard 0");
        return;
    }
    rc = planner->job.host->term != 0 ? shard_job_enqueue(&planner->job, rpc)
                                      : -EREMCHG;
    if (rc != 0) {
        meta_reply_result(rpc, planner->job.shard, rc, nullptr);
    }
}

/* --------------------------------------------------------------- lifecycle */

static int init_job(void *state)
{
    struct planner *planner = state;

    shard_job_add(&planner->job, &planner->balancer.job, &balancer_job);
    return 0;
}

static void close_job(void *state)
{
    struct planner *planner = state;

    free(planner->seen);
}

const struct shard_job_type planner_job = {
    .name = "planner",
    .size = sizeof(struct planner),
    .has_own_thread = true,
    .init = init_job,
    .lead = plan,
    .follow = plan,
    .close = close_job,
};
