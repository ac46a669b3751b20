/* Leaving the control group of a login session.
 *
 * systemd stops a session's processes at shutdown, before the services that
 * need the mount, and with KillUserProcesses= also at logout. A client that
 * root mounts from a session therefore moves to a scope of its own. Nothing
 * stops that scope, so the client ends when the mount's unit unmounts it.
 *
 * The client of a mount unit or of a service stays in that unit. */
#pragma once

#include <stdbool.h>

#include "common/err.h"

/* Move this process, if root runs it in a login session of systemd. Call before
 * any other process is forked. Errors: described in `msg` */
MUST_CHECK int scope_leave_session(const char *mountpoint, struct errmsg *msg);

/* Whether this process is in such a scope. */
bool scope_is_own(void);
