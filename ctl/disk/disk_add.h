/* Adding disks to a machine whose nodes are services. */
#pragma once

#include "cli/tree_command.h"
#include "ctl/node/host_setup.h"

/* Add a node for each data directory, in the zone of this host and on its next
 * free port, and start it. Unless `setup` has a metadata directory, the nodes
 * get that of the machine's last node. A command that has failed can be run
 * again.
 *
 * Errors, described in `msg`: -ENOENT this machine has no node; -EHOSTUNREACH
 * the cluster, or its certificate authority, is unreachable; those of
 * host_setup.h and of the cluster */
MUST_CHECK int disk_add(const struct tree_call *call,
                        const struct host_setup *setup,
                        struct errmsg *msg);
