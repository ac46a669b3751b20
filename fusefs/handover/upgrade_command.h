/* gabion-fusefs --upgrade [MOUNTPOINT...] */
#pragma once

/* Have the mounts at the paths, which end with NULL, start their program again.
 * Without a path, these are all mounts that the caller may upgrade. Prints a
 * line for each, and returns the exit code. */
int upgrade_command_run(char *const *paths);
