#include "cluster/calls/cluster_client.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/calls/routes.h"
#include "cluster/map/level_floor.h"
#include "cluster/map/link_faults.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/rpc/grpc/rpc_texts.h"
#include "common/thread/backoff.h"
#include "common/tls/identity.h"
#include "proto/stubs.pb-c.h"

/* The time limit for one seed, and the pause after all have been tried. */
constexpr int SEED_MS = 1500;
constexpr int PAUSE_MS = 200;

constexpr int NODE_MS = 1000;

/* A host that is off delays the call to each of its nodes. After a failure that
 * took SLOW_MS, BATCH_GROWTH times as many seeds are therefore called at once.
 */
constexpr int SLOW_MS = 500;
constexpr unsigned BATCH_GROWTH = 8;
constexpr unsigned BATCH_MAX = 64;

int cluster_client_new(const char *path,
                       struct rpc_client **ret_rpc,
                       struct errmsg *msg)
{
    struct identity *identity = nullptr;
    int rc = path != nullptr ? identity_load(path, &identity, msg) : 0;

    if (rc == 0) {
        rc = rpc_client_new(true, ret_rpc);
    }
    if (rc == 0) {
        rc = rpc_client_set_identity(*ret_rpc, identity);
    }
    identity_unref(identity);
    return rc;
}

/* Errors: -ENOPROTOOPT the map is below the floor; those of the reply */
static int decode_reply(const Gabion__GetMapReply *reply,
                        const char *seed,
                        struct cluster_map **ret_map,
                        struct errmsg *msg)
{
    struct errmsg why = { "" };
    struct cluster_map *map;
    int rc;

    if (reply->error != 0) {
        rc = reply->error > 0 && reply->error < 4096 ? -reply->error : -EPROTO;
        errmsg_set(msg, "%s rejected the request: %s", seed,
                   reply->detail[0] != '\0' ? reply->detail : err_text(rc));
        return rc;
    }
    if (reply->map == nullptr) {
        errmsg_set(msg, "%s replied without a cluster map", seed);
        return -EINVAL;
    }
    rc = cluster_map_decode(reply->map, &map, &why);
    if (rc != 0) {
        errmsg_set(msg, "%s sent an invalid cluster map: %s", seed, why.text);
        return rc;
    }
    /* A node of this release would have withheld such a map. */
    if (level_floor_is_pending(map)) {
        errmsg_set(
            msg,
            "the cluster at %s is older than release " LEVEL_FLOOR_RELEASE
            " (feature level %" PRIu32 "): stop all its programs, "
            "upgrade its nodes, and start them again",
            seed, map->feature_level);
        cluster_map_unref(map);
        return -ENOPROTOOPT;
    }
    *ret_map = map;
    return 0;
}

/* A hint about the cause, derived from rpc_call_reason(). */
static const char *cause_hint(const char *reason)
{
    switch (rpc_texts_find_cause(reason)) {
    case RPC_CAUSE_CERTIFICATE:
        return "; TLS verification failed: the node belongs to another "
               "cluster, or its certificate has expired";
    case RPC_CAUSE_NAME:
        return "; the host name cannot be resolved";
    case RPC_CAUSE_CLOSED:
        return "; the node closed the connection: check that you use an "
               "identity of this cluster";
    default:
        return "";
    }
}

static void describe_failure(const struct cluster_query *query,
                             const char *seed,
                             int rc,
                             const char *reason,
                             struct errmsg *msg)
{
    if (rc == -EACCES) {
        errmsg_set(msg, "%s: %s", seed, reason);
    } else if (query->n_seeds == 1) {
        errmsg_set(msg, "cannot connect to %s: %s%s", seed, err_text(rc),
                   cause_hint(reason));
    } else {
        errmsg_set(msg, "none of %zu nodes is reachable; %s: %s%s",
                   query->n_seeds, seed, err_text(rc), cause_hint(reason));
    }
}

static const char *seed_at(const struct cluster_query *query, size_t index)
{
    return query->nodes != nullptr ? query->nodes[index].address
                                   : query->seeds[index];
}

static int find_peer(struct rpc_client *rpc,
                     const struct cluster_query *query,
                     size_t index,
                     struct rpc_peer **ret_peer,
                     struct errmsg *msg)
{
    const char *seed = seed_at(query, index);
    uint32_t node =
        query->nodes != nullptr ? query->nodes[index].id : RPC_ANY_NODE;
    int rc = rpc_client_node(rpc, node, seed, ret_peer);

    if (rc == -EPERM) {
        errmsg_set(msg,
                   "%s is not a loopback address: the connection needs an "
                   "identity file",
                   seed);
    } else if (rc != 0) {
        errmsg_set(msg, "invalid address '%s': expected host:port", seed);
    }
    return rc;
}

/* Concurrent calls to consecutive seeds. */
struct batch {
    struct rpc_call calls[BATCH_MAX];
    size_t first; /* the index of the first seed */
    size_t n;
    size_t n_finished;
    /* Of all batches so far: */
    bool has_reply;    /* the message is about a node that is up */
    bool is_upgrading; /* a node has asked for patience */
};

/* rpc_call.done. The first map cancels the other calls. A refusal does not,
 * because an earlier seed takes precedence. */
static void on_finished(struct rpc_call *call)
{
    const Gabion__GetMapReply *reply = (const Gabion__GetMapReply *)call->reply;
    bool has_map = call->rc == 0 && reply->error == 0 &&
                   reply->map != nullptr &&
                   reply->map->feature_level >= FEATURE_LEVEL_FLOOR;
    struct batch *batch = call->context;

    batch->n_finished++;
    for (size_t i = 0; has_map && i < batch->n; i++) {
        if (!batch->calls[i].is_finished) {
            rpc_call_cancel(&batch->calls[i]);
        }
    }
}

/* Call up to `n` seeds from `batch->first` on, and wait for the results. An
 * unusable address ends the batch, and is an error only as its first. */
static int run_batch(struct rpc_client *rpc,
                     const struct cluster_query *query,
                     size_t n,
                     struct batch *batch,
                     struct errmsg *msg)
{
    Gabion__GetMapRequest request =
        GET_MAP_REQUEST(.protocol = CLUSTER_PROTOCOL, .follows_slots = true,
                        .feature_level = FEATURE_LEVEL_MAX,
                        .cluster = query->cluster);
    struct rpc_queue *queue = rpc_client_thread_queue(rpc);
    const struct rpc_call call = {
        RPC_CALL(rpc_cluster_get_map, &request),
        .lane = RPC_CONTROL,
        .deadline_ms = MIN(clock_mono_ms() + SEED_MS, query->deadline_ms),
        .done = on_finished,
        .context = batch,
    };
    int rc = queue != nullptr ? 0 : -ENOMEM;

    assert(n > 0 && n <= BATCH_MAX && batch->first + n <= query->n_seeds);
    batch->n = batch->n_finished = 0;
    while (rc == 0 && batch->n < n) {
        struct rpc_peer *peer;

        rc = find_peer(rpc, query, batch->first + batch->n, &peer,
                       batch->n == 0 ? msg : nullptr);
        if (rc == 0) {
            batch->calls[batch->n] = call;
            rpc_call_start(queue, peer, &batch->calls[batch->n++]);
        }
    }
    while (batch->n_finished < batch->n) {
        (void)rpc_queue_wait(queue, INT64_MAX);
    }
    return batch->n > 0 ? 0 : rc;
}

/* A node that has missed the upgrade does not speak for the others. */
static bool is_transient(int rc)
{
    return rc == -EHOSTUNREACH || rc == -ETIMEDOUT || rc == -ENOPROTOOPT;
}

/* Return the first result of the batch that is not transient, or else update
 * `rc`, the transient error so far. This clears the calls. */
static int take_result(const struct cluster_query *query,
                       struct batch *batch,
                       int rc,
                       struct cluster_map **ret_map,
                       struct errmsg *msg)
{
    for (size_t i = 0; i < batch->n; i++) {
        struct rpc_call *call = &batch->calls[i];
        const char *seed = seed_at(query, batch->first + i);

        if (is_transient(rc) && call->rc == 0) {
            const Gabion__GetMapReply *reply = (const void *)call->reply;

            /* The upgrade has begun, whatever an old node says. */
            if (!batch->is_upgrading || reply->map == nullptr ||
                reply->map->feature_level >= FEATURE_LEVEL_FLOOR) {
                rc = decode_reply(reply, seed, ret_map, msg);
            }
            batch->has_reply = true;
            batch->is_upgrading |= rc == -ETIMEDOUT;
        } else if (is_transient(rc) && call->rc != -ECANCELED) {
            log_debug("cannot get the cluster map seed=%s error=%s", seed,
                      err_text(call->rc));
            /* A timeout names no cause, and the deadline may have caused it. */
            if (!is_transient(call->rc) ||
                (!batch->has_reply &&
                 (call->rc != -ETIMEDOUT || rc != -EHOSTUNREACH))) {
                rc = call->rc;
                describe_failure(query, seed, rc, rpc_call_reason(call), msg);
            }
        }
        rpc_call_clear(call);
    }
    return rc;
}

int cluster_client_get_map(struct rpc_client *rpc,
                           const struct cluster_query *query,
                           struct cluster_map **ret_map,
                           struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(query->deadline_ms - PAUSE_MS, PAUSE_MS);
    struct batch batch = { .first = 0 };
    size_t size = 1;
    int rc = query->n_seeds > 0 ? -ETIMEDOUT : -EINVAL;

    while (is_transient(rc)) {
        int64_t begin_ms = clock_mono_ms();
        size_t n = MIN(size, query->n_seeds - batch.first);
        int batch_rc = run_batch(rpc, query, n, &batch, msg);

        rc = batch_rc != 0 ? batch_rc
                           : take_result(query, &batch, rc, ret_map, msg);
        if (clock_mono_ms() - begin_ms >= SLOW_MS) {
            size = MIN(size * BATCH_GROWTH, BATCH_MAX);
        }
        batch.first = (batch.first + batch.n) % query->n_seeds;
        if (!is_transient(rc) || clock_mono_ms() >= backoff.deadline_ms ||
            (batch.first == 0 && ((batch.has_reply && !batch.is_upgrading) ||
                                  backoff_wait(&backoff) != 0))) {
            break;
        }
    }
    if (rc == 0) {
        link_faults_watch(rpc, *ret_map, 0);
    }
    return rc == -ENOPROTOOPT ? -EPROTONOSUPPORT : rc;
}

int cluster_client_get_newer(struct rpc_client *rpc,
                             const struct cluster_node *node,
                             uint64_t cluster,
                             uint64_t known,
                             struct cluster_map **ret_map)
{
    Gabion__GetMapReply *reply;
    int rc = CALL_GET_MAP(TO_NODE(rpc, cluster, node, NODE_MS), &reply,
                          .protocol = CLUSTER_PROTOCOL, .follows_slots = true,
                          .feature_level = FEATURE_LEVEL_MAX, .known = known);

    assert(known > 0);
    if (rc == 0) {
        rc = reply->map != nullptr && reply->map->id == cluster &&
                     reply->map->version > known
                 ? cluster_map_decode(reply->map, ret_map, nullptr)
                 : -EALREADY;
    }
    gabion__get_map_reply__free_unpacked(reply, nullptr);
    return rc;
}
