/* `gabion volume`. A volume is a realm (cluster/meta/ino.h). */
#pragma once

#include "cli/tree_command.h"
#include "ctl/tree/realm.h"
#include "ctl/tree/tree_path.h"

/* Of the copy and the original beside a directory that is converted. */
#define CONVERT_PREFIX ".gabion-volume-"

/* Whether the directory is the root of the filesystem or of a volume. */
bool volume_is_root(const struct cluster_map *map, uint64_t directory);

/* Create a volume that root owns, and set `place->ino`. The map records `path`.
 * Errors, described in `msg`: those of realm_create() and map_change() */
MUST_CHECK int volume_create_at(const struct tree_call *call,
                                char *path,
                                uint32_t mode,
                                struct realm_place *place,
                                struct errmsg *msg);

/* Likewise at a path that does not exist, and set `path->ino`. */
MUST_CHECK int volume_create(const struct tree_call *call,
                             struct tree_path *path,
                             struct errmsg *msg);

/* Record the new root of a volume whose old one is gone for good.
 * Errors: -EBUSY a client is confined to it, or `old` is not its root;
 * those of map_change() */
MUST_CHECK int volume_replace_root(const struct tree_call *call,
                                   uint64_t old,
                                   uint64_t root);

/* Try to remove the temporary clients that interrupted creations of volumes at
 * or below `top` have left. */
void volume_remove_leftovers(const struct tree_call *call, const char *top);
