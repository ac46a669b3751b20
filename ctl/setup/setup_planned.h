/* The Gabion mounts in /etc/fstab and in the administrator's units that are not
 * mounted now. A trial mount cannot notice that it conflicts with those. */
#pragma once

#include "common/memory/arena.h"

#include "client/api/mount_overlap.h"

/* Whether a mount with this list of options may overlap any other. */
bool setup_planned_is_exempt(const char *options);

/* The mount point of one that overlaps `config->subdir`, in the arena; or NULL.
 * This triggers the automounts that overlap it. */
const char *setup_planned_find(const struct client_config *config,
                               const struct cluster_map *map,
                               struct arena *arena);
