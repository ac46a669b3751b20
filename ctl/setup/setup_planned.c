#include "ctl/setup/setup_planned.h"

#include <mntent.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "cli/mount_entries.h"
#include "common/config/mountpoint_line.h"

bool setup_planned_is_exempt(const char *options)
{
    char *list = strdup(options);
    const struct mntent entry = { .mnt_opts = list };
    bool is = list != nullptr && (hasmntopt(&entry, "snapshot") != nullptr ||
                                  hasmntopt(&entry, "nosharecache") != nullptr);

    free(list);
    return is;
}

static bool is_mounted(const char *where, struct arena *arena)
{
    char *path;
    bool is;

    if (local_path_is_waiting(where)) {
        return false;
    }
    (void)access(arena_printf(arena, "%s/.", where), F_OK); /* an automount */
    path = realpath(where, nullptr);
    is = path != nullptr && mountpoint_has_gabion(path);
    free(path);
    return is;
}

const char *setup_planned_find(const struct client_config *config,
                               const struct cluster_map *map,
                               struct arena *arena)
{
    for (const struct mount_entry *entry = mount_entries_read(arena);
         entry != nullptr; entry = entry->next) {
        if (!setup_planned_is_exempt(entry->options) &&
            mount_overlap_has_source(config, map, entry->what) &&
            !is_mounted(entry->where, arena)) {
            return entry->where;
        }
    }
    return nullptr;
}
