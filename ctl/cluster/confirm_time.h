/* `gabion cluster confirm-time`: lets the nodes' expiry clocks
 * (cluster/time/expiry_clock.h) catch up with the agreed time. */
#pragma once

#include "cli/tree_command.h"

/* Errors, described in `msg`: -EAGAIN there is no agreed time; -ECANCELED the
 * user has declined; -ENOMEM; those of to_node() */
MUST_CHECK int confirm_time_run(const struct tree_call *call,
                                struct errmsg *msg);
