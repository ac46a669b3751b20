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
 * starts as gabion-fusefs. One in a service with a mount namespace of its own
 * stays until a mount outside that namespace needs it. */
#pragma once

#include <sys/types.h>

#include "common/err.h"

/* Move this process, if it is such a client. Call before any other process is
 * forked. Errors: described in `msg` */
MUST_CHECK int scope_enter(const char *mountpoint, struct errmsg *msg);

/* If the process `top` is in a service, move it and its descendants to a scope.
 * Errors: -ESRCH; -ETIMEDOUT; those of sd-bus */
MUST_CHECK int scope_move_out_of_service(pid_t top, const char *mountpoint);

/* Whether this process stays in a service, and ends with that, although other
 * programs can see its mounts. */
bool scope_is_service(void);

/* Whether this process is in such a scope. */
bool scope_is_own(void);
