/* The warnings before a command loses history, or keeps more than was meant. */
#pragma once

#include "cli/tree_command.h"
#include "cluster/snapshot/snapshot_client.h"

/* Warn if the schedule will delete snapshots earlier than
 * the directory's present one, or does not fit the cluster. The first needs
 * consent (cli/consent.h), which the option "yes" gives. Errors, described
 * in `msg`: -ECANCELED; those of snapshot_client_list() */
MUST_CHECK int snapshot_confirm_schedule(
    const struct tree_call *call,
    const Gabion__SnapshotSchedule *schedule,
    struct errmsg *msg);

/* Unless the directory is a volume, warn that its snapshots
 * keep the data of its neighbors. A lock needs consent.
 * Errors, described in `msg`: -ECANCELED */
MUST_CHECK int snapshot_confirm_scope(const struct tree_call *call,
                                      uint64_t directory,
                                      bool is_locked,
                                      struct errmsg *msg);
