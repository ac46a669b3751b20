/* `gabion volume`. A volume is a realm (proto/ino.h). */
#pragma once

#include "ctl/tree/tree_command.h"
#include "ctl/tree/tree_path.h"

extern const struct tree_group volume_group;

/* Create a volume at a path that does not exist, and set `path->ino`.
 * Errors, described in `msg`: those of realm_create() and map_change() */
MUST_CHECK int volume_create(const struct tree_call *call,
                             struct tree_path *path,
                             struct errmsg *msg);
