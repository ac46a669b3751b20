/* This machine and its cluster, for `gabion disk`. Errors are described in
 * `msg`. */
#pragma once

#include "cli/node_files.h"
#include "ctl/node/host_setup.h"
#include "ctl/server/server_task_view.h"

struct disk_machine {
    const struct tree_call *call; /* borrowed */
    /* A disk is ACTIVE if its node was up at the last connection, and otherwise
     * SUSPECT. */
    struct server_disks disks;
    struct task view; /* of the last connection */

    /* Only if the nodes are units. */
    struct host_setup setup;
    struct node_files_list nodes; /* owned */
};

/* List the disks of the running `gabion server`, or else those of the units.
 * Call disk_machine_close() even after an error.
 * Errors: -ENOENT this machine has no node; -EBUSY another command changes the
 * units; -EINVAL an option does not apply; those of reading the files */
MUST_CHECK int disk_machine_open(struct disk_machine *machine,
                                 const struct tree_call *call,
                                 struct errmsg *msg);
void disk_machine_close(struct disk_machine *machine);

/* Get the map and the status: with the server's identity, or as any node that
 * is still in the cluster.
 * Errors: -EHOSTUNREACH, -ETIMEDOUT; -ENOENT all have been removed */
MUST_CHECK int disk_machine_connect(struct disk_machine *machine,
                                    struct errmsg *msg);
