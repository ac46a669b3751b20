#include "cli/fstab.h"

#include <errno.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "common/config/mountpoint_line.h"
#include "common/text/path.h"

/* Returns false if the kernel's list of mounts is not available. */
static bool is_unmounted(const char *point)
{
    struct mountpoint_line line;

    return access(MOUNTPOINT_TABLE, R_OK) == 0 &&
           mountpoint_find(point, &line) == -ENOENT;
}

int fstab_check_mounted(const char *path, struct errmsg *msg)
{
    FILE *table = setmntent("/etc/fstab", "re");
    struct arena arena = { 0 };
    char line[2 * PATH_MAX];
    struct mntent entry;
    int rc = 0;

    if (table == nullptr) {
        return 0;
    }
    path = local_path_canonical(path, &arena);
    /* A mounted entry is not resolved, because its server may be down. */
    while (rc == 0 &&
           getmntent_r(table, &entry, line, sizeof line) != nullptr) {
        const char *point =
            entry.mnt_dir[0] == '/' && is_unmounted(entry.mnt_dir)
                ? local_path_canonical(entry.mnt_dir, &arena)
                : "/";

        if (strcmp(point, "/") != 0 && path_is_within(path, point) &&
            is_unmounted(point)) {
            errmsg_set(msg,
                       "%s is in /etc/fstab but is not mounted: mount it, or "
                       "remove its line",
                       point);
            rc = -ENODEV;
        }
    }
    (void)endmntent(table);
    arena_close(&arena);
    return rc;
}
