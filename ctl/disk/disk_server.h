/* `gabion disk` for the disks of a `gabion server`, which makes the changes. */
#pragma once

#include "cli/local_server.h"
#include "cli/tree_command.h"

/* `call->request` is a struct host_disks. Errors, described in `msg`: -EINVAL;
 * those of disk_change_check() and host_control_call() */
MUST_CHECK int disk_server_change(const struct tree_call *call,
                                  const struct local_server *server,
                                  struct errmsg *msg);
