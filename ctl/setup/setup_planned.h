/* The Gabion mounts in /etc/fstab and in the administrator's units, whether or
 * not they are mounted now. */
#pragma once

#include "common/memory/arena.h"

#include "client/api/mount_overlap.h"

/* The mount point of one that overlaps `config->subdir`, in the arena; or NULL.
 */
const char *setup_planned_find(const struct client_config *config,
                               const struct cluster_map *map,
                               struct arena *arena);
