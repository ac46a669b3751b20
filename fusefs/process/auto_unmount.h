/* The option `auto_unmount`: a process that removes the mount once all the
 * processes that could serve it have ended.
 *
 * It waits for the end of a pipe. The other end is never closed, not even by
 * exec, so the mount's parent process and every successor inherit it.
 *
 * libfuse's own option does not do this job. It follows only the first client,
 * and fusermount3 3.14 probes the mount as root, which has no access to the
 * mount of another user. */
#pragma once

#include "common/config/mountpoint_line.h"
#include "common/err.h"

/* The process is this program, executed with this name as its only argument. */
#define AUTO_UNMOUNT_NAME "gabion-unmount"

/* Start the process. Call before respawn_start(). Errors: described in `msg` */
MUST_CHECK int auto_unmount_start(struct errmsg *msg);

/* Pass the new mount to the process, if it has been started. */
void auto_unmount_watch(const struct mountpoint_line *mount);

/* The main function of the process. */
[[noreturn]] void auto_unmount_run(void);
