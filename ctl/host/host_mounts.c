#include "ctl/host/host_mounts.h"

#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/text/path.h"

/* The columns of /proc/self/mountinfo. */
enum {
    COLUMN_ROOT = 3,
    COLUMN_POINT,
    N_COLUMNS
};

const char *host_mounts_canonical(const char *path, struct arena *arena)
{
    const char *head = path;
    const char *tail = "";
    char real[PATH_MAX];

    while (realpath(head, real) == NULL) {
        /* NOLINTBEGIN(concurrency-mt-unsafe): safe in glibc */
        const char *name = basename(arena_strdup(arena, head));
        const char *parent = dirname(arena_strdup(arena, head));
        /* NOLINTEND(concurrency-mt-unsafe) */

        if (strcmp(parent, head) == 0) {
            return arena_strdup(arena, path);
        }
        tail = arena_printf(arena, "/%s%s", name, tail);
        head = parent;
    }
    return real[1] == '\0' && tail[0] != '\0'
               ? tail
               : arena_printf(arena, "%s%s", real, tail);
}

struct host_mount host_mounts_find(const char *path, struct arena *arena)
{
    struct host_mount mount = { .point = "/" };
    FILE *table = fopen("/proc/self/mountinfo", "re");
    char *line = NULL;
    size_t size = 0;

    if (table == NULL) {
        return mount;
    }
    while (getline(&line, &size, table) > 0) {
        const char *columns[N_COLUMNS];
        const char *point;
        char *rest = NULL;

        for (size_t i = 0; i < N_COLUMNS; i++) {
            columns[i] = strtok_r(i == 0 ? line : NULL, " ", &rest);
        }
        point = columns[COLUMN_POINT];
        if (point != NULL && path_is_within(path, point) &&
            strlen(point) >= strlen(mount.point)) {
            mount.point = arena_strdup(arena, point);
            mount.is_whole = strcmp(columns[COLUMN_ROOT], "/") == 0;
        }
    }
    free(line);
    (void)fclose(table);
    return mount;
}

/* The path in sysfs of the whole disk that has `path`, or else a unique name.
 */
static const char *find_disk(const char *path, struct arena *arena)
{
    struct stat status;
    const char *device;

    if (stat(path, &status) != 0) {
        return path;
    }
    device = arena_printf(arena, "/sys/dev/block/%u:%u", major(status.st_dev),
                          minor(status.st_dev));
    if (access(arena_printf(arena, "%s/partition", device), F_OK) == 0) {
        device = arena_printf(arena, "%s/..", device);
    }
    return host_mounts_canonical(device, arena);
}

bool host_mounts_share_disk(const char *a, const char *b)
{
    struct arena arena = { 0 };
    bool is_shared = strcmp(find_disk(a, &arena), find_disk(b, &arena)) == 0;

    arena_close(&arena);
    return is_shared;
}
