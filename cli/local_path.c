#include "cli/local_path.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/mountpoint_line.h"

constexpr int LINKS_MAX = 40; /* in one path, as in Linux */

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

            *(slash != nullptr ? slash : path) = '\0';
        } else if (n > 1 || (n == 1 && *more != '.')) {
            path[length] = '/';
            memcpy(path + length + 1, more, n);
            path[length + 1 + n] = '\0';
        }
        more += n + (more[n] == '/');
    }
    return true;
}

/* Find the mount that shows `path`, and return the rest of the path below it.
 * Returns NULL unless that is a Gabion mount. */
static const char *find_mount(const char *path,
                              struct mountpoint_line *ret_mount)
{
    if (mountpoint_find_around(path, ret_mount) != 0 ||
        !mountpoint_is_gabion(ret_mount)) {
        return nullptr;
    }
    return path + (ret_mount->path[1] != '\0' ? strlen(ret_mount->path) : 0);
}

static bool is_on_type(const char *path,
                       const char *type,
                       struct mountpoint_line *ret_mount)
{
    return mountpoint_find_around(path, ret_mount) == 0 &&
           strcmp(ret_mount->type, type) == 0;
}

/* Like lstat(2), but it triggers an automount at `path`, and fails at once on a
 * mount that is not connected yet. */
static bool can_inspect(const char *path, struct stat *ret_st)
{
    struct mountpoint_line mount;

    if (is_on_type(path, "autofs", &mount)) {
        int fd = open(path, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

        if (fd >= 0) {
            (void)close(fd);
        }
    }
    return !is_on_type(path, MOUNTPOINT_COVER_TYPE, &mount) &&
           lstat(path, ret_st) == 0;
}

/* Whether the link's target is below the directory that has the link. */
static bool leads_down(const char *path)
{
    char target[PATH_MAX] = "";

    return readlink(path, target, sizeof target - 1) > 0 && target[0] != '/' &&
           strstr(target, "..") == nullptr;
}

/* Whether the link `path` may be followed. Another user's link could steer a
 * command into any tree, and so could one that root on any client has made. */
static bool is_trusted_link(const char *path, const struct stat *st)
{
    struct mountpoint_line mount;

    return (st->st_uid == 0 || st->st_uid == geteuid()) &&
           (leads_down(path) || find_mount(path, &mount) == nullptr);
}

/* Go from the link `path` to where its target starts, and put that target in
 * front of `rest`. Returns whether it fits. */
static bool follow(char path[PATH_MAX], char rest[PATH_MAX])
{
    char target[PATH_MAX];
    ssize_t length = readlink(path, target, sizeof target);
    size_t size = strlen(rest) + 1;

    if (length <= 0 || (size_t)length + 1 + size > PATH_MAX) {
        return false;
    }
    memmove(rest + length + 1, rest, size);
    memcpy(rest, target, (size_t)length);
    rest[length] = '/';
    if (target[0] == '/') {
        path[0] = '\0';
    }
    return append(path, "..");
}

/* Like realpath(3), but from the first component that is missing or is an
 * untrusted link, the path is only normalized. */
static bool make_absolute(const char *operand,
                          bool trusts_all,
                          char ret_path[PATH_MAX])
{
    char rest[PATH_MAX];
    char name[PATH_MAX];
    unsigned n_links = 0;
    bool fits =
        (size_t)snprintf(rest, sizeof rest, "%s", operand) < sizeof rest;

    ret_path[0] = '\0';
    if (fits && *operand != '/' && getcwd(name, sizeof name) != nullptr) {
        fits = append(ret_path, name);
    }
    while (fits && rest[0] != '\0') {
        size_t n = 1 + strcspn(rest + 1, "/");
        struct stat st;

        memcpy(name, rest, n);
        name[n] = '\0';
        memmove(rest, rest + n, strlen(rest + n) + 1);
        fits = append(ret_path, name);
        if (!fits || !can_inspect(ret_path[0] != '\0' ? ret_path : "/", &st)) {
            break;
        }
        if (S_ISLNK(st.st_mode)) {
            if (++n_links > LINKS_MAX ||
                !(trusts_all || is_trusted_link(ret_path, &st))) {
                break;
            }
            fits = follow(ret_path, rest);
        }
    }
    return fits && append(ret_path, rest);
}

bool local_path_is_on_mount(const char *path)
{
    struct mountpoint_line mount;
    char absolute[PATH_MAX];

    return make_absolute(path, true, absolute) &&
           (find_mount(absolute, &mount) != nullptr ||
            is_on_type(absolute, MOUNTPOINT_COVER_TYPE, &mount));
}

bool local_path_is_waiting(const char *path)
{
    struct mountpoint_line mount;
    char absolute[PATH_MAX];

    return make_absolute(path, true, absolute) &&
           is_on_type(absolute, MOUNTPOINT_COVER_TYPE, &mount);
}

int local_path_translate(const char *operand,
                         struct local_path *ret_local,
                         struct errmsg *msg)
{
    struct mountpoint_line mount;
    char absolute[PATH_MAX];
    char *path = ret_local->path;
    bool fits = make_absolute(operand, false, absolute);
    const char *rest =
        fits && *operand != '\0' ? find_mount(absolute, &mount) : nullptr;
    const char *colon = rest != nullptr ? strstr(mount.source, ":/") : nullptr;

    memset(ret_local, 0, sizeof *ret_local);
    if (fits && rest == nullptr &&
        is_on_type(absolute, MOUNTPOINT_COVER_TYPE, &mount)) {
        errmsg_set(msg,
                   "the mount on %s is not connected to its cluster yet: see "
                   "systemctl status '%s'",
                   mount.path, mount.path);
        return -EHOSTUNREACH;
    }
    if (colon != nullptr && strstr(mount.root, "//deleted") != nullptr) {
        errmsg_set(
            msg,
            "the directory that is mounted on %s has been removed or renamed",
            mount.path);
        return -EINVAL;
    }
    if (colon != nullptr) {
        memcpy(ret_local->hosts, mount.source, (size_t)(colon - mount.source));
        if (mount.owner == 0 || mount.owner == geteuid()) {
            memcpy(ret_local->mount_point, mount.path, sizeof mount.path);
        }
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

const char *local_path_canonical(const char *path, struct arena *arena)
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
