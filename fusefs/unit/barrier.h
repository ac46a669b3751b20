/* The service gabion-barrier@, which keeps programs out of the local directory
 * below the mount of a unit (docs/design/units.md).
 *
 *     gabion-fusefs --barrier MOUNTPOINT */
#pragma once

#define BARRIER_OPTION "--barrier"

/* `mountpoint` is absolute and canonical. Exits, or returns an exit code. */
int barrier_run(const char *mountpoint);
