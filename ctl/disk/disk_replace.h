/* Replacing a disk of a machine whose nodes are services. */
#pragma once

#include "cli/tree_command.h"
#include "ctl/node/host_setup.h"

/* Restart a node on a copy of its directory or, if it is down, on an empty one,
 * which the cluster fills. The first operand is the node's id or its data
 * directory. The new directory is the one in `setup`, or the same path if
 * `setup` has none.
 *
 * Errors, described in `msg`: those of disk_add(); -EBUSY the old disk is in
 * use, and the cluster cannot do without it now */
MUST_CHECK int disk_replace(const struct tree_call *call,
                            const struct host_setup *setup,
                            struct errmsg *msg);
