#include "cli/fstab.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/text/path.h"

/* Returns false if the kernel's list of mounts is not available. */
static bool is_unmounted(const char *point)
{
    FILE *table = setmntent("/proc/self/mounts", "re");
    struct mntent entry;
    char line[2 * PATH_MAX];
    bool is_listed = false;

    if (table == nullptr) {
        return false;
    }
    while (!is_listed &&
           getmntent_r(table, &entry, line, sizeof line) != nullptr) {
        is_listed = strcmp(entry.mnt_dir, point) == 0;
    }
    (void)endmntent(table);
    return !is_listed;
}

/* Like realpath(3), but the last component need not exist. */
static bool resolve_new(const char *path, char real[PATH_MAX])
{
    char copy[PATH_MAX];
    char parent[PATH_MAX];

    if (realpath(path, real) != nullptr) {
        return true;
    }
    (void)snprintf(copy, sizeof copy, "%s", path);
    /* NOLINTNEXTLINE: safe in glibc */
    if (realpath(dirname(copy), parent) == nullptr) {
        return false;
    }
    (void)snprintf(copy, sizeof copy, "%s", path);
    return snprintf(real, PATH_MAX, "%s/%s", parent[1] != '\0' ? parent : "",
                    basename(copy)) < PATH_MAX; /* NOLINT: safe in glibc */
}

int fstab_check_mounted(const char *path, struct errmsg *msg)
{
    char real[PATH_MAX];
    char point[PATH_MAX];
    char line[2 * PATH_MAX];
    struct mntent entry;
    FILE *table =
        resolve_new(path, real) ? setmntent("/etc/fstab", "re") : nullptr;
    int rc = 0;

    if (table == nullptr) {
        return 0;
    }
    /* A mounted entry is not resolved, because its server may be down. */
    while (rc == 0 &&
           getmntent_r(table, &entry, line, sizeof line) != nullptr) {
        if (entry.mnt_dir[0] == '/' && is_unmounted(entry.mnt_dir) &&
            resolve_new(entry.mnt_dir, point) && strcmp(point, "/") != 0 &&
            path_is_within(real, point) && is_unmounted(point)) {
            errmsg_set(msg,
                       "%s is in /etc/fstab but is not mounted: mount it, or "
                       "remove its line",
                       point);
            rc = -ENODEV;
        }
    }
    (void)endmntent(table);
    return rc;
}
