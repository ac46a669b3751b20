/* Defaults for the command line on a machine that is a node: its files in
 * /etc/gabion, or in $GABION_CONFIG_DIR. Only root can read the secret ones. */
#pragma once

#include "common/err.h"
#include "ctl/arguments.h"

/* If no seeds are given, use the nodes of the local cluster.conf. If no
 * identity is given and a seed is one of those nodes, use admin.pem or else a
 * node's identity. Another cluster, which may not use TLS, never gets this
 * identity.
 *
 * Errors, described in `msg`: -EINVAL no seeds are given, and cluster.conf is
 * missing or invalid; -ENOMEM */
MUST_CHECK int local_cluster_complete(struct arguments *arguments,
                                      struct errmsg *msg);

/* If no authority is given, use the local authority.pem if it is readable. */
void local_cluster_find_authority(struct arguments *arguments);

/* The id of a local node that is configured with the authority; 0: none. */
uint32_t local_cluster_find_issuer(void);
