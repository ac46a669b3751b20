/* `gabion cluster create` and `gabion identity`: a new cluster's authority, and
 * who is who. Nobody is asked: all of it are files. */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "common/err.h"
#include "common/tls/role.h"

/* Make a cluster of nodes at these addresses, of which this machine is the
 * first: cluster.conf, an authority, the identities of an administrator and of
 * node 1, and its configuration (node_files.h) go to a directory, new or not.
 * What to do next is told in `file`, with join tokens for the other nodes.
 * Errors, told in `msg`: -EEXIST a cluster.conf or an identity is there; those
 * of writing */
MUST_CHECK int create_cluster(const char *dir,
                              char *const *addresses,
                              size_t n,
                              FILE *file,
                              struct errmsg *msg);

/* Make the identity of `role`, a new file, by the authority in another one.
 * Errors, told in `msg`: those of authority_load() and authority_issue() */
MUST_CHECK int create_identity(const char *authority,
                               const struct role *role,
                               const char *path,
                               struct errmsg *msg);
