/* Leaving the control group of the program that has mounted.
 *
 * systemd stops a session's processes at shutdown, before the services that
 * need the mount, and with KillUserProcesses= also at logout. It stops those of
 * a service, such as autofs, when that ends or restarts. A client that root
 * mounts from a session, or by mount(8) from a service, therefore moves to a
 * scope of its own. Nothing stops that scope, so the client ends when the
 * mount's unit unmounts it.
 *
 * The client of a mount unit stays in that unit, and so does one that a service
 * starts as gabion-fusefs. */
#pragma once

#include "common/err.h"

/* Move this process, if it is such a client. Call before any other process is
 * forked. Errors: described in `msg` */
MUST_CHECK int scope_enter(const char *mountpoint, struct errmsg *msg);

/* Whether this process is in such a scope. */
bool scope_is_own(void);
