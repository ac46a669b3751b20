/* `gabion client setup --undo`. Nothing is removed until the mount has ended
 * and has left no unsaved changes. An interrupted command can be repeated. */
#pragma once

#include <stdio.h>

#include "common/err.h"

/* Errors, described in `msg`: -ENOENT nothing is set up there; -EPERM the
 * caller is not root, or the command has not written the line or unit; -EBUSY
 * the mount is in use or has unsaved changes; others */
MUST_CHECK int setup_undo(const char *mountpoint,
                          FILE *file,
                          struct errmsg *msg);
