#include "fusefs/system/path_walk.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

constexpr unsigned LINKS_MAX = 40; /* as in path_resolution(7) */

struct goal {
    dev_t device;
    ino_t ino; /* 0: any */
};

struct walk {
    int dir; /* owned: where the rest of the path starts; negative: it ends */
    unsigned n_links;
    char *rest; /* in `path`; NULL: at the end */
    char path[2 * PATH_MAX];
};

/* FUSE takes these fields from its cache, however old that is. */
static bool examine(int dir, const char *name, struct statx *ret_status)
{
    return statx(dir, name,
                 AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT |
                     AT_EMPTY_PATH,
                 0, ret_status) == 0;
}

static dev_t device_of(const struct statx *status)
{
    return makedev(status->stx_dev_major, status->stx_dev_minor);
}

static void move_to(struct walk *walk, int dir)
{
    if (walk->dir >= 0) {
        (void)close(walk->dir);
    }
    walk->dir = dir;
}

/* Continue with `start`, and then with the rest. */
static void prepend(struct walk *walk, const char *start)
{
    char joined[sizeof walk->path];
    int length = snprintf(joined, sizeof joined, "%s/%s", start,
                          walk->rest != nullptr ? walk->rest : "");

    walk->rest = strcpy(walk->path, joined); /* NOLINT: the sizes are equal */
    if (length < 0 || (size_t)length >= sizeof joined) {
        move_to(walk, -1);
    } else if (start[0] == '/') {
        move_to(walk, open("/", O_PATH | O_CLOEXEC));
    }
}

static void step(struct walk *walk)
{
    const char *name = strsep(&walk->rest, "/");
    char target[PATH_MAX];
    ssize_t length;

    if (*name == '\0') {
        return;
    }
    length = readlinkat(walk->dir, name, target, sizeof target - 1);
    if (length > 0 && walk->n_links++ < LINKS_MAX) {
        target[length] = '\0';
        prepend(walk, target);
    } else {
        move_to(walk, openat(walk->dir, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
    }
}

static bool reaches(const char *path, struct goal goal)
{
    struct walk walk = { .dir = open(".", O_PATH | O_CLOEXEC) };
    struct statx status;
    bool is_found = false;

    prepend(&walk, path);
    while (walk.dir >= 0 && examine(walk.dir, "", &status)) {
        is_found = device_of(&status) == goal.device &&
                   (goal.ino == 0 || status.stx_ino == goal.ino);
        if (is_found || walk.rest == nullptr) {
            break;
        }
        step(&walk);
    }
    move_to(&walk, -1);
    return is_found;
}

bool path_walk_enters(const char *path, dev_t device)
{
    return reaches(path, (struct goal){ device, 0 });
}

bool path_walk_passes(const char *path, const char *mountpoint)
{
    struct statx status;

    return examine(AT_FDCWD, mountpoint, &status) &&
           reaches(path, (struct goal){ device_of(&status), status.stx_ino });
}
