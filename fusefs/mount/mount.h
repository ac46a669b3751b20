/* The life cycle of one mount, from parsed options to unmount. */
#pragma once

#include "common/err.h"
#include "fusefs/options/options.h"
#include "fusefs/process/daemon.h"
#include "fusefs/process/succession.h"

/* Connect, mount or take over, and serve requests until the filesystem is
 * unmounted or a signal (SIGTERM, SIGINT, SIGHUP) requests that; then flush
 * everything. Reports to `daemon` as soon as the mount is usable or has failed.
 * The signals must be blocked in all threads. `version` is the program's.
 * Returns its exit code. */
int mount_run(const struct options *options,
              struct succession *succession,
              const char *version,
              struct daemon *daemon);

/* Whether the mount point shows the source already, as a bind mount. `mount -a`
 * cannot tell that from the mount table, so it repeats the command. */
bool mount_is_in_place(const struct options *options);
