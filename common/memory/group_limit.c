#include "common/memory/group_limit.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/fd_io.h"

/* "max", like a missing file, means no limit. */
static uint64_t read_limit(const char *folder, const char *name)
{
    char path[PATH_MAX];
    char text[32];
    uint64_t limit =
        snprintf(path, sizeof path, "%s/%s", folder, name) < PATH_MAX &&
                fd_read_file(path, text, sizeof text) > 0
            ? strtoull(text, nullptr, 10)
            : 0;

    return limit != 0 ? limit : UINT64_MAX;
}

/* A container may have its own group at the top, under a name that is longer.
 */
static uint64_t find_lowest(const char *root,
                            const char *top,
                            const char *group,
                            const char *name)
{
    uint64_t limit = UINT64_MAX;
    char folder[PATH_MAX];
    char *end;

    if (snprintf(folder, sizeof folder, "%s%s%s/", root, top, group) >=
        PATH_MAX) {
        return limit;
    }
    while ((end = strrchr(folder + strlen(root) + strlen(top), '/')) !=
           nullptr) {
        uint64_t own;

        *end = '\0';
        own = read_limit(folder, name);
        limit = MIN(limit, own);
    }
    return limit;
}

/* A line of /proc/self/cgroup is NUMBER:CONTROLLERS:PATH. */
static uint64_t limit_of_line(const char *root, char *line)
{
    const char *controllers;
    uint64_t high;
    uint64_t max;

    line[strcspn(line, "\n")] = '\0';
    (void)strsep(&line, ":");
    controllers = strsep(&line, ":");
    if (line == nullptr) {
        return UINT64_MAX;
    }
    if (controllers[0] != '\0') {
        return strcmp(controllers, "memory") == 0
                   ? find_lowest(root, "/sys/fs/cgroup/memory", line,
                                 "memory.limit_in_bytes")
                   : UINT64_MAX;
    }
    high = find_lowest(root, "/sys/fs/cgroup", line, "memory.high");
    max = find_lowest(root, "/sys/fs/cgroup", line, "memory.max");
    return MIN(high, max);
}

uint64_t group_memory_limit(const char *root)
{
    uint64_t limit = UINT64_MAX;
    char line[PATH_MAX];
    FILE *file;

    (void)snprintf(line, sizeof line, "%s/proc/self/cgroup", root);
    file = fopen(line, "re");
    if (file == nullptr) {
        return limit;
    }
    while (fgets(line, sizeof line, file) != nullptr) {
        uint64_t own = limit_of_line(root, line);

        limit = MIN(limit, own);
    }
    (void)fclose(file);
    return limit;
}
