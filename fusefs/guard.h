/* A child process that aborts the FUSE connection when the client dies.
 *
 * The kernel does that itself when the device is closed. But a thread that
 * invalidates pages waits uninterruptibly for their READ and WRITE requests,
 * and keeps the device open meanwhile. Once a signal has ended the workers,
 * only another process can release that thread and the users of the mount. */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "common/config/mountpoint_line.h"
#include "common/err.h"

/* The guard is this program, executed with this name as its only argument. */
#define GUARD_NAME "gabion-guard"

/* Start the guard of this process's `mount`. Call from the main thread. Unless
 * `parent_fd` is -1, the guard leaves the connection to the process of
 * `respawn` at the other end of that socket, while that lives. Errors: -ENOENT
 * the fusectl filesystem is not accessible; those of open(2) and posix_spawn(3)
 */
MUST_CHECK int guard_start(const struct mountpoint_line *mount,
                           int parent_fd,
                           pid_t *ret_guard);

/* End the guard without an abort. Does nothing if `guard` is 0. */
void guard_stop(pid_t guard);

/* Whether the process with this /proc/PID/status is exiting, or has ended. */
bool guard_is_dying(int status_fd);

/* The main function of the guard. */
_Noreturn void guard_run(void);
