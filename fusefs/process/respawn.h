/* A small parent process that lasts as long as the mount. It forwards SIGINT,
 * SIGTERM and SIGHUP, which must be blocked, to the process that serves, and
 * exits with that.
 *
 * It keeps the FUSE device and the ledger open, and starts a successor when a
 * signal kills the client, or when a successor hangs before it serves. */
#pragma once

#include "common/err.h"
#include "fusefs/process/daemon.h"
#include "fusefs/process/succession.h"

/* When a mount of 0.6.0 in the foreground is upgraded and has no parent, its
 * process executes the new program with this as argv[0], because its command
 * must not end. That process only waits. Its stdin is its socket. */
#define RESPAWN_WAITER_NAME "gabion-parent"

/* Fork, before any thread is started, and return in the child.
 * Errors: described in `msg` */
MUST_CHECK int respawn_start(struct daemon *daemon,
                             struct succession *succession,
                             bool has_log_file,
                             struct errmsg *msg);

/* Notify the parent that the process `pid` serves from now on,
 * with the descriptors of `succession`. Errors: those of sendmsg(2) */
MUST_CHECK int respawn_announce(const struct succession *succession, pid_t pid);

/* The main function of RESPAWN_WAITER_NAME. */
[[noreturn]] void respawn_run_waiter(void);
