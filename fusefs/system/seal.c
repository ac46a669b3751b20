#include "fusefs/system/seal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/log.h"
#include "fusefs/system/mountpoint.h"

/* Returns a descriptor of the type O_PATH, which needs no permission, or -1. */
static int open_own(const char *mountpoint, mode_t *ret_mode)
{
    struct mountpoint_line top;
    struct stat status;
    int dir =
        geteuid() != 0 && mountpoint_find(mountpoint, &top) == -ENOENT
            ? open(mountpoint, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
            : -1;

    if (dir < 0) {
        return -1;
    }
    if (fstat(dir, &status) != 0 || status.st_uid != geteuid()) {
        (void)close(dir);
        return -1;
    }
    *ret_mode = status.st_mode & ACCESSPERMS;
    return dir;
}

/* fchmod(2) refuses such a descriptor. */
static void set_mode(int dir, mode_t mode)
{
    char link[32];

    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", dir);
    if (chmod(link, mode) != 0) {
        log_warn("cannot change the permissions of the mount point "
                 "error=\"%s\"",
                 err_text(errno));
    }
}

void seal_apply(const char *mountpoint)
{
    mode_t mode;
    int dir = open_own(mountpoint, &mode);

    if (dir >= 0 && mountpoint_has_entries(mountpoint)) {
        (void)close(dir);
    } else {
        seal_restore(dir);
    }
}

int seal_lift(const char *mountpoint)
{
    mode_t mode;
    int dir = open_own(mountpoint, &mode);

    if (dir >= 0 && mode != 0) {
        (void)close(dir);
        return -1;
    }
    if (dir >= 0) {
        set_mode(dir, S_IRWXU);
    }
    return dir;
}

void seal_restore(int dir)
{
    if (dir >= 0) {
        set_mode(dir, 0);
        (void)close(dir);
    }
}
