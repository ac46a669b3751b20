/* Changes the disks of a running `gabion server`: it is the runner of
 * disk_steps.h, and detaches and drops disks. */
#pragma once

#include "ctl/host/host_control.h"
#include "ctl/server/server_nodes.h"

/* Make the change, and wait a while for the cluster to take it in. `msg`
 * describes a success too. A change that has failed can be requested again.
 *
 * Errors: -ENOTEMPTY, -ENODEV the new disk is not empty, or not mounted;
 * -ENOENT there is no such old disk; -EBUSY the cluster needs it; -ETIMEDOUT
 * the cluster has no quorum; -EINTR; -EINVAL; those of
 * server_history_begin_takeover() */
MUST_CHECK int server_changes_apply(struct server_nodes *nodes,
                                    const struct host_request *request,
                                    struct errmsg *msg);

/* Make the changes of --add and --replace, and print their results.
 * Errors: those of server_changes_apply() */
MUST_CHECK int server_changes_apply_options(struct server_nodes *nodes,
                                            struct errmsg *msg);

/* Detach the failed one of two disks, without a command.
 * Errors: -EALREADY there is none, or only a command may detach it; those of
 * the command */
MUST_CHECK int server_changes_continue_alone(struct server_nodes *nodes,
                                             struct errmsg *msg);

/* Stop the nodes that `task` has found to be removed, and forget their disks.
 */
void server_changes_drop_removed(struct server_nodes *nodes,
                                 const struct server_task *task);

/* Do so for those that were removed while the server ran. They would otherwise
 * keep the last two disks from acting as a pair. */
void server_changes_follow_removals(struct server_nodes *nodes);
