#include "ctl/host/host_mounts.h"

#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "cli/local_path.h"
#include "common/config/mountpoint_line.h"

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
    return local_path_canonical(device, arena);
}

bool host_mounts_share_disk(const char *a, const char *b)
{
    struct arena arena = { 0 };
    bool is_shared = strcmp(find_disk(a, &arena), find_disk(b, &arena)) == 0;

    arena_close(&arena);
    return is_shared;
}
