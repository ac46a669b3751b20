/* The mount command of a systemd unit, which attaches first and connects
 * afterwards (docs/design/units.md).
 *
 * It mounts a cover, and leaves that to the process gabion-cover. That one runs
 * the mount command again, which then mounts on top of the cover. */
#pragma once

#include "fusefs/process/succession.h"

#define COVER_NAME "gabion-cover"

/* If this is such a command, do all its work and exit. Otherwise, and if no
 * cover can be mounted, return. Call before any thread is started, with the
 * signals that end a mount blocked. */
void cover_run_if_needed(const struct succession *succession,
                         const char *source);
