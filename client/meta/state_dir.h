/* The local directories in which mounts keep what outlasts them.
 *
 * Those of root are in $XDG_STATE_HOME/gabion, or in /var/lib/gabion if that
 * variable is unset, and survive a reboot. Those of other users are in
 * $XDG_RUNTIME_DIR/gabion, because a home directory may be shared with other
 * machines. */
#pragma once

#include <dirent.h>

#include "common/err.h"

/* Open the directory with the relative path `name`, and create it if necessary.
 * The caller closes it.
 *
 * Errors: -ENOENT the user has no such place; those of mkdir(2) and opendir(3)
 */
MUST_CHECK int state_dir_open(const char *name, DIR **ret_dir);

/* The path of a directory that survives a reboot also for other users: in
 * $XDG_STATE_HOME/gabion, or ~/.local/state/gabion. The caller frees it. NULL
 * if the user has no such place. */
char *state_dir_lasting_path(const char *name);

/* Create a private directory, and all above it. Errors: those of mkdir(2) */
MUST_CHECK int state_dir_make(const char *path);

/* Whether an existing directory is neither in memory nor on a network. */
bool state_dir_is_on_local_disk(const char *folder);
