/* A small parent process that lasts as long as the mount. It forwards SIGINT,
 * SIGTERM and SIGHUP, which must be blocked, to the process that serves, and
 * exits with that.
 *
 * With the option `respawn` it keeps the FUSE device open, and starts a
 * successor when a signal kills the client. Without it, a mount in the
 * foreground gets such a parent at its first upgrade, because its command must
 * not end. */
#pragma once

#include "common/err.h"
#include "fusefs/process/daemon.h"
#include "fusefs/process/succession.h"

/* argv[0] of a parent without `respawn`. Its stdin is its socket. */
#define RESPAWN_WAITER_NAME "gabion-parent"

/* Fork, before any thread is started, and return in the child.
 * Errors: described in `msg` */
MUST_CHECK int respawn_start(struct daemon *daemon,
                             struct succession *succession,
                             bool has_log_file,
                             struct errmsg *msg);

/* Notify the parent, if it exists, that the process `pid` serves from now on,
 * with the descriptors of `succession`. Errors: those of sendmsg(2) */
MUST_CHECK int respawn_announce(const struct succession *succession, pid_t pid);

/* Replace this process by a parent without `respawn`. `child` has been
 * announced on the other end of `socket`. */
[[noreturn]] void respawn_become_waiter(int socket, pid_t child);

/* The main function of that parent. */
[[noreturn]] void respawn_run_waiter(void);
