/* A child process that aborts the FUSE connection when the client dies.
 *
 * The kernel does that itself when the device is closed. But a thread that
 * invalidates pages waits uninterruptibly for their READ and WRITE requests,
 * and keeps the device open meanwhile. Once a signal has ended the workers,
 * only another process can release that thread and the users of the mount.
 *
 * An abort needs the fusectl filesystem. Without access to that, as in a
 * container, the guard fails the requests until the client has ended. */
#pragma once

#include <sys/types.h>

#include "common/config/mountpoint_line.h"
#include "common/err.h"

/* The guard is this program, executed with this name as its only argument. */
#define GUARD_NAME "gabion-guard"

/* Start the guard of `device`, which serves `mount`. The mount's id is 0 if it
 * is unknown. Call from the main thread. The guard leaves the connection to the
 * parent at the other end of the socket `parent_fd`, while that lives. It also
 * keeps `session_fd` (fs_session_fd(); -1: none) for the successor.
 *
 * Errors: those of open(2) and posix_spawn(3) */
MUST_CHECK int guard_start(const struct mountpoint_line *mount,
                           int device,
                           int parent_fd,
                           int session_fd,
                           pid_t *ret_guard);

/* End the guard without an abort. Does nothing if `guard` is 0. */
void guard_stop(pid_t guard);

/* Whether the process with this /proc/PID/status is exiting, or has ended. */
bool guard_is_dying(int status_fd);

/* The main function of the guard. */
[[noreturn]] void guard_run(void);
