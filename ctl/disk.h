/* `gabion disk`: adding and replacing the disks of this machine, which already
 * has a node. The commands authenticate as one of its nodes. */
#pragma once

#include "common/err.h"
#include "ctl/host_setup.h"

/* Add a node for each data directory, in the zone of this host and on its next
 * free port, and start it. Unless `setup` has a metadata directory, the nodes
 * get that of the machine's last node. A command that has failed can be run
 * again.
 *
 * Errors, described in `msg`: -ENOENT this machine has no node; -EHOSTUNREACH
 * the cluster, or its certificate authority, is unreachable; those of
 * host_setup.h and of the cluster */
MUST_CHECK int disk_add(const struct host_setup *setup, struct errmsg *msg);

/* Restart a node on an empty directory, so that the cluster rebuilds it. `old`
 * is the node's id or its data directory. The new directory is the one in
 * `setup`, or the same path if `setup` has none.
 *
 * Errors, described in `msg`: those of disk_add(); -EBUSY the old disk is in
 * use, and the cluster cannot do without it now */
MUST_CHECK int disk_replace(const struct host_setup *setup,
                            const char *old,
                            struct errmsg *msg);
