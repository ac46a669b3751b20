#include "ctl/host/host_mounts.h"

#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/config/mountpoint_line.h"

const char *host_mounts_canonical(const char *path, struct arena *arena)
{
    const char *head = path;
    const char *tail = "";
    char real[PATH_MAX];

    while (realpath(head, real) == nullptr) {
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
    struct mountpoint_line line;

    if (mountpoint_find_around(path, &line) != 0) {
        return (struct host_mount){ .point = "/" };
    }
    return (struct host_mount){ arena_strdup(arena, line.path),
                                strcmp(line.root, "/") == 0 };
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
