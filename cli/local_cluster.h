/* Defaults for the command line on a machine that is a node: its files in
 * /etc/gabion, or in $GABION_CONFIG_DIR. Only root can read the secret ones. */
#pragma once

#include "cli/local_server.h"
#include "cli/tree_command.h"
#include "common/err.h"

/* The directory of these files: that of a running `gabion server` if the
 * machine has no other cluster, or if the variable names a dead disk of it. */
const char *local_cluster_dir(struct arena *arena);

/* The running server of the cluster in `dir`, or NULL. If `dir` is NULL, it is
 * local_cluster_dir(). */
const struct local_server *local_cluster_find_server(const char *dir,
                                                     struct arena *arena);

/* Whether $GABION_CONFIG_DIR names another directory than the machine's. */
bool local_cluster_is_chosen(void);

/* Whether cluster.conf is readable. `*ret_id` is 0 unless it is valid. */
bool local_cluster_exists(uint64_t *ret_id);

/* Take missing seeds and a missing identity from $GABION_CLUSTER and
 * $GABION_IDENTITY. Errors, described in `msg`: -EINVAL; -ENOMEM */
MUST_CHECK int local_cluster_read_environment(struct tree_call *call,
                                              struct errmsg *msg);

/* If the call has no seeds, they are the nodes of the local
 * cluster.conf. If a seed is one of those, the identity is admin.pem or else a
 * node's. Another cluster, which may not use TLS, never gets this identity.
 *
 * Errors, described in `msg`: -EINVAL no seeds are given, and cluster.conf is
 * missing or invalid; -ENOMEM */
MUST_CHECK int local_cluster_complete(struct tree_call *call,
                                      struct errmsg *msg);

/* Set `call->authority` to --authority, or else to the local authority.pem if
 * it is readable. */
void local_cluster_find_authority(struct tree_call *call);

/* local_cluster_find_authority() as a tree_command.check.
 * Errors, described in `msg`: -EINVAL there is none */
MUST_CHECK int local_cluster_require_authority(struct tree_call *call,
                                               struct errmsg *msg);

/* The id of a local node that is configured with the authority; 0: none. */
uint32_t local_cluster_find_issuer(void);
