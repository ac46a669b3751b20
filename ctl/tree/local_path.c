#include "ctl/tree/local_path.h"

#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/mountpoint_line.h"

/* Append the components of `more` to `path`, in which the root is "". Returns
 * whether they fit. */
static bool append(char path[PATH_MAX], const char *more)
{
    while (*more != '\0') {
        size_t n = strcspn(more, "/");
        size_t length = strlen(path);

        if (n > NAME_MAX || length + n + 2 > PATH_MAX) {
            return false;
        }
        if (n == 2 && strncmp(more, "..", n) == 0) {
            char *slash = strrchr(path, '/');

            *(slash != NULL ? slash : path) = '\0';
        } else if (n > 1 || (n == 1 && *more != '.')) {
            path[length] = '/';
            memcpy(path + length + 1, more, n);
            path[length + 1 + n] = '\0';
        }
        more += n + (more[n] == '/');
    }
    return true;
}

/* Like realpath(3), but the last components need not exist. */
static bool make_absolute(const char *operand, char ret_path[PATH_MAX])
{
    char known[PATH_MAX];
    char real[PATH_MAX];
    size_t length = strlen(operand);

    if (length >= sizeof known) {
        return false;
    }
    memcpy(known, operand, length + 1);
    while (length > 0 && realpath(known, real) == NULL) {
        const char *slash = strrchr(known, '/');

        length = slash != NULL ? (size_t)(slash - known) : 0;
        known[length] = '\0';
    }
    if (length == 0 && (*operand == '/' || realpath(".", real) == NULL)) {
        real[0] = '\0';
    }
    ret_path[0] = '\0';
    return append(ret_path, real) && append(ret_path, operand + length);
}

/* Find the mount that shows `path`, and return the rest of the path below it.
 * Returns NULL unless that is a Gabion mount. */
static const char *find_mount(const char *path,
                              struct mountpoint_line *ret_mount)
{
    FILE *file = fopen("/proc/self/mountinfo", "re");
    struct mountpoint_line mount;
    const char *rest = NULL;
    char *line = NULL;
    size_t capacity = 0;

    if (file == NULL) {
        return NULL;
    }
    while (getline(&line, &capacity, file) > 0) {
        size_t n;

        if (mountpoint_parse_line(line, &mount) != 0) {
            continue;
        }
        n = mount.path[1] != '\0' ? strlen(mount.path) : 0;
        if (strncmp(path, mount.path, n) == 0 &&
            (path[n] == '/' || path[n] == '\0') &&
            (rest == NULL || path + n >= rest)) {
            *ret_mount = mount;
            rest = path + n;
        }
    }
    free(line);
    (void)fclose(file);
    return rest != NULL && mountpoint_is_gabion(ret_mount) ? rest : NULL;
}

int local_path_translate(const char *operand,
                         struct local_path *ret_local,
                         struct errmsg *msg)
{
    struct mountpoint_line mount;
    char absolute[PATH_MAX];
    char *path = ret_local->path;
    bool fits = make_absolute(operand, absolute);
    const char *rest =
        fits && *operand != '\0' ? find_mount(absolute, &mount) : NULL;
    const char *colon = rest != NULL ? strstr(mount.source, ":/") : NULL;

    memset(ret_local, 0, sizeof *ret_local);
    if (colon != NULL) {
        memcpy(ret_local->hosts, mount.source, (size_t)(colon - mount.source));
        fits = append(path, colon + 1) && append(path, mount.root) &&
               append(path, rest);
    } else if (*operand == '/') {
        fits = append(path, operand);
    } else if (fits) {
        errmsg_set(msg,
                   "'%s' is not on a Gabion mount: give a path on one, or a "
                   "path from the root of the Gabion filesystem, such as /home",
                   operand);
        return -EINVAL;
    }
    if (!fits) {
        errmsg_set(msg, "the path or a name in it is too long: %s", operand);
        return -ENAMETOOLONG;
    }
    if (path[0] == '\0') {
        memcpy(path, "/", 2);
    }
    return 0;
}
