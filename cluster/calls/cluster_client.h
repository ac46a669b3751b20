/* Fetching the cluster map from the nodes. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/map/cluster_map.h"
#include "common/rpc/rpc_client.h"

/* The major version of the wire protocol that this program implements. */
constexpr unsigned CLUSTER_PROTOCOL = 1;

/* Create an RPC client for a program that runs no server. The client uses the
 * identity in the file `identity`, or none if that is NULL (see
 * rpc_client_set_identity()).
 *
 * Errors, described in `msg`: those of identity_load(), -ENOMEM */
MUST_CHECK int cluster_client_new(const char *identity,
                                  struct rpc_client **ret_rpc,
                                  struct errmsg *msg);

struct cluster_query {
    const char *const *seeds; /* borrowed: addresses, "host:port" */
    /* Borrowed. Used instead of `seeds` by a caller that has a map already, so
     * that the id of each node is verified. */
    const struct cluster_node *nodes;
    size_t n_seeds;      /* in `seeds` or `nodes` */
    uint64_t cluster;    /* expected cluster id; 0: any */
    int64_t deadline_ms; /* in clock_mono_ms() */
};

/* Request the map from each seed in turn, repeatedly, until one replies or the
 * deadline passes. Once a seed has been slow to fail, several are called at a
 * time. On success the caller owns a reference to `*ret_map`. On failure `msg`
 * describes the last error, preferring any other to a timeout.
 *
 * The caller may assume FEATURE_LEVEL_FLOOR, although the map of a cluster that
 * has not formed yet shows no level. The call waits for a cluster whose nodes
 * have been upgraded and are migrating to that level.
 *
 * Errors: -EHOSTUNREACH     No seed replies (also -ETIMEDOUT).
 *         -ETIMEDOUT        The cluster is still migrating.
 *         -ESTALE           The node belongs to another cluster.
 *         -EPROTONOSUPPORT  The node uses another protocol version, or the
 *                           cluster runs a release below the floor.
 *         -EACCES           The node rejects this identity.
 *         -EPERM            The seed is on another machine, and the client has
 *                           no identity.
 *         -EINVAL           An address or the map is invalid.
 *         -ENOMEM           Out of memory. */
MUST_CHECK int cluster_client_get_map(struct rpc_client *rpc,
                                      const struct cluster_query *query,
                                      struct cluster_map **ret_map,
                                      struct errmsg *msg);

/* For nodes: request another node's map once, at any feature level, if its
 * version exceeds `known`, which is not 0. The caller owns a reference to it.
 * Errors: -EALREADY the node has no such map; those of the call and of
 * cluster_map_decode() */
MUST_CHECK int cluster_client_get_newer(struct rpc_client *rpc,
                                        const struct cluster_node *node,
                                        uint64_t cluster,
                                        uint64_t known,
                                        struct cluster_map **ret_map);
