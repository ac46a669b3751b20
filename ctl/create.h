/* `gabion cluster create` and `gabion identity`: creating a cluster's
 * certificate authority and identities. These commands work on files only and
 * contact no node. */
#pragma once

#include <stddef.h>
#include <stdio.h>

#include "common/err.h"
#include "common/tls/role.h"

/* Create a cluster of nodes at `addresses`, the first of which is this machine.
 * Writes to `dir`, which may already exist: cluster.conf, an authority, the
 * identities of an administrator and of node 1, and the configuration of node 1
 * (node_files.h). Prints the next steps to `file`, with join tokens for the
 * other nodes.
 *
 * Errors, described in `msg`: -EEXIST a cluster.conf or an identity already
 * exists; write errors */
MUST_CHECK int create_cluster(const char *dir,
                              char *const *addresses,
                              size_t n,
                              FILE *file,
                              struct errmsg *msg);

/* Issue an identity for `role` to the new file `path`, signed by the authority
 * in the file `authority`.
 *
 * Errors, described in `msg`: those of authority_load() and
 * authority_issue() */
MUST_CHECK int create_identity(const char *authority,
                               const struct role *role,
                               const char *path,
                               struct errmsg *msg);
