/* The process that saves the changes in the journal of an earlier mount. It is
 * a client of its own, so that a faulty journal cannot harm the mount that has
 * started it. It may be killed at any moment, and started again. */
#pragma once

#include <sys/types.h>

#include "common/err.h"
#include "fusefs/options/options.h"

/* The process is this program, executed with this name as argv[0]. */
#define REPLAY_NAME "gabion-replay"

/* Start it for the journal at `path`, with the source and the identity of
 * `options`. It exits with 0 once the journal is gone, or has been taken by a
 * mount. Errors: those of posix_spawn(3) */
MUST_CHECK int replay_start(const struct options *options,
                            const char *path,
                            pid_t *ret_pid);

/* Its main function. */
[[noreturn]] void replay_run(int argc, char **argv);
