/* What `gabion disk` does before it changes anything: it chooses the safest
 * way, checks it (ctl/status/change_check.h), and copies a disk that works. It
 * then leaves the steps to the server, or to disk_units.h. */
#pragma once

#include "cli/tree_command.h"

/* A tree_command.run, whose request is a struct host_disks.
 * Errors, described in `msg`: those of disk_machine.h, disk_units.h,
 * change_check_run(), host_copy.h and host_control_call() */
MUST_CHECK int disk_change_run(const struct tree_call *call,
                               struct errmsg *msg);
