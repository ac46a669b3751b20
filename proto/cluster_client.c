#include "proto/cluster_client.h"

#include <errno.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/thread/backoff.h"
#include "common/tls/identity.h"
#include "proto/link_faults.h"

/* The time limit for one seed, and the pause after all have been tried. */
#define SEED_MS  1500
#define PAUSE_MS 200

int cluster_client_new(const char *path,
                       struct rpc_client **ret_rpc,
                       struct errmsg *msg)
{
    struct identity *identity = NULL;
    int rc = path != NULL ? identity_load(path, &identity, msg) : 0;

    if (rc == 0) {
        rc = rpc_client_new(true, ret_rpc);
    }
    if (rc == 0) {
        rc = rpc_client_set_identity(*ret_rpc, identity);
    }
    identity_unref(identity);
    return rc;
}

static int decode_reply(const Gabion__GetMapReply *reply,
                        const char *seed,
                        struct cluster_map **ret_map,
                        struct errmsg *msg)
{
    struct errmsg why = { "" };
    int rc;

    if (reply->error != 0) {
        rc = reply->error > 0 && reply->error < 4096 ? -reply->error : -EPROTO;
        errmsg_set(msg, "%s rejected the request: %s", seed,
                   reply->detail[0] != '\0' ? reply->detail : err_text(rc));
        return rc;
    }
    if (reply->map == NULL) {
        errmsg_set(msg, "%s replied without a cluster map", seed);
        return -EINVAL;
    }
    rc = cluster_map_decode(reply->map, ret_map, &why);
    if (rc != 0) {
        errmsg_set(msg, "%s sent an invalid cluster map: %s", seed, why.text);
    }
    return rc;
}

/* A hint about the cause, derived from rpc_call_reason(). */
static const char *cause_hint(const char *reason)
{
    if (strstr(reason, "certificate verify failed") != NULL) {
        return "; TLS verification failed: the node belongs to another "
               "cluster, or its certificate has expired";
    }
    if (strstr(reason, "cannot resolve") != NULL) {
        return "; the host name cannot be resolved";
    }
    if (strstr(reason, "Socket closed") != NULL) {
        return "; the node closed the connection: check that you use an "
               "identity of this cluster";
    }
    return "";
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

static int query_seed(struct rpc_client *rpc,
                      const struct cluster_query *query,
                      uint32_t node,
                      const char *seed,
                      struct cluster_map **ret_map,
                      struct errmsg *msg)
{
    Gabion__GetMapRequest request = GABION__GET_MAP_REQUEST__INIT;
    struct rpc_call call = {
        .method = "/gabion.Cluster/GetMap",
        .lane = RPC_CONTROL,
        .request = &request.base,
        .reply_type = &gabion__get_map_reply__descriptor,
        .deadline_ms = clock_mono_ms() + SEED_MS,
    };
    struct rpc_peer *peer;
    int rc;

    if (call.deadline_ms > query->deadline_ms) {
        call.deadline_ms = query->deadline_ms;
    }
    request.protocol = CLUSTER_PROTOCOL;
    request.follows_slots = true;
    request.cluster = query->cluster;
    rc = rpc_client_node(rpc, node, seed, &peer);
    if (rc == -EPERM) {
        errmsg_set(msg,
                   "%s is not a loopback address: the connection needs an "
                   "identity file",
                   seed);
        return rc;
    }
    if (rc != 0) {
        errmsg_set(msg, "invalid address '%s': expected host:port", seed);
        return rc;
    }
    rc = rpc_call_sync(rpc, peer, &call);
    if (rc == 0) {
        rc = decode_reply((const Gabion__GetMapReply *)call.reply, seed,
                          ret_map, msg);
    } else {
        describe_failure(query, seed, rc, rpc_call_reason(&call), msg);
    }
    rpc_call_clear(&call);
    return rc;
}

static bool is_transient(int rc)
{
    return rc == -EHOSTUNREACH || rc == -ETIMEDOUT;
}

int cluster_client_get_map(struct rpc_client *rpc,
                           const struct cluster_query *query,
                           struct cluster_map **ret_map,
                           struct errmsg *msg)
{
    struct backoff backoff =
        backoff_until(query->deadline_ms - PAUSE_MS, PAUSE_MS);
    int rc = -EINVAL;

    for (size_t i = 0; query->n_seeds > 0; i++) {
        size_t at = i % query->n_seeds;
        const struct cluster_node *nodes = query->nodes;
        const char *seed = nodes != NULL ? nodes[at].address : query->seeds[at];
        uint32_t node = nodes != NULL ? nodes[at].id : RPC_ANY_NODE;
        struct errmsg why = { "" };
        int seed_rc = query_seed(rpc, query, node, seed, ret_map, &why);

        if (seed_rc == 0) {
            link_faults_watch(rpc, *ret_map, 0);
            return 0;
        }
        /* A timeout names no cause, and the deadline may have cut it short. */
        if (seed_rc != -ETIMEDOUT || rc != -EHOSTUNREACH) {
            rc = seed_rc;
            errmsg_set(msg, "%s", why.text);
        }
        if (!is_transient(rc)) {
            return rc;
        }
        log_debug("cannot get the cluster map seed=%s error=%s", seed,
                  err_text(seed_rc));
        if (clock_mono_ms() >= backoff.deadline_ms ||
            (at + 1 == query->n_seeds && backoff_wait(&backoff) != 0)) {
            return rc;
        }
    }
    return rc;
}
