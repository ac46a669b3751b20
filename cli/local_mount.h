/* Defaults for the command line on a machine that is a client: the cluster and
 * the identity of one of its mounts. */
#pragma once

#include "cli/tree_command.h"
#include "common/err.h"

/* Take missing seeds and a missing identity from the first of these mounts:
 *
 *   1. that of the first operand, with TREE_ON_PATHS;
 *   2. that of the working directory;
 *   3. one that the machine is set up for, preferably with the default
 * identity.
 *
 * If the call has seeds, only a mount that has one of them counts. On a node,
 * only the first kind counts, and only if it shows another cluster. Finding no
 * mount is no error.
 *
 * Errors, described in `msg`: -EHOSTUNREACH the operand's mount is not
 * connected yet, or the caller cannot read the identity; -EINVAL the machine
 * has several clusters and no default; -ENOMEM */
MUST_CHECK int local_mount_complete(struct tree_call *call, struct errmsg *msg);

/* Give a call without seeds those of the mount of `path`, and that mount's
 * identity if it has none. Returns whether that was possible. */
bool local_mount_use(struct tree_call *call, const char *path);

/* Whether a running mount of root or of the caller uses the identity file. */
bool local_mount_uses_identity(const char *identity);

/* Have the mount of `path` commit its changes, as far as it can. Returns
 * whether `path`, which need not exist, is on a mount of root or of the caller.
 */
bool local_mount_sync(const char *path);
