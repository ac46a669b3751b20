/* Quotas, trash rules, schedules and snapshots belong to a directory's inode. A
 * rollback brings a removed directory back with another inode, its *successor*,
 * which takes them over. */
#pragma once

#include "cli/tree_command.h"

#include "transfer/apply/apply.h"

/* Do that for all directories of a diff that has been applied. A successor
 * keeps what it has of its own. This may be interrupted, and repeated after a
 * new diff. `call` needs no map.
 * Errors, described in `msg`: those of the commands that set these rules */
MUST_CHECK int succession_run(const struct apply_config *applied,
                              struct tree_call call,
                              struct errmsg *msg);
