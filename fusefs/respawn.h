/* The option `respawn`: a small parent process that starts the client again
 * when it crashes. systemd has no Restart= for mount units. */
#pragma once

#include "common/err.h"
#include "fusefs/daemon.h"

/* Fork, before any thread is started, and return in the child. The parent
 * forwards SIGINT, SIGTERM and SIGHUP, which must be blocked, and exits with
 * the child. If a signal kills the child and leaves a dead mount on
 * `mountpoint`, the function instead returns again in a new child, with
 * `daemon->is_respawned` set. Errors: described in `msg` */
MUST_CHECK int respawn_start(struct daemon *daemon,
                             const char *mountpoint,
                             bool has_log_file,
                             struct errmsg *msg);
