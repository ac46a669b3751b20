#include "fusefs/handover/upgrade_command.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "fusefs/handover/upgrade_fstab.h"
#include "fusefs/ops/upgrade_request.h"
#include "fusefs/process/daemon.h"
#include "fusefs/system/mountpoint.h"

static bool complain(const char *path, const char *text)
{
    (void)fprintf(stderr, "gabion-fusefs: %s: %s\n", path, text);
    return false;
}

/* Returns false after a failure. Another user's mount is none, unless it
 * `is_named`. */
static bool upgrade(const char *path, bool is_named)
{
    char reply[sizeof(struct errmsg) + 1] = "";

    if (getxattr(path, UPGRADE_REQUEST_XATTR, reply, sizeof reply - 1) < 0) {
        if (errno == EPERM || errno == EACCES) {
            return !is_named ||
                   complain(path,
                            "only the user who has mounted it can upgrade it");
        }
        return complain(path,
                        errno == EOPNOTSUPP || errno == ENODATA
                            ? "its client is too old to be upgraded here; name "
                              "the mount point of its root, or "
                              "unmount it and mount it again"
                            : err_text(errno));
    }
    if (strncmp(reply, UPGRADE_REPLY_SUCCESS, strlen(UPGRADE_REPLY_SUCCESS)) !=
        0) {
        return complain(path, reply);
    }
    (void)printf("%s: %s\n", path, reply);
    return true;
}

static bool upgrade_named(const char *given)
{
    struct mountpoint_line mount;
    char *path = realpath(given, nullptr);
    bool is_mount;

    if (path == nullptr) {
        return complain(given, err_text(errno));
    }
    is_mount =
        mountpoint_find(path, &mount) == 0 && mountpoint_is_gabion(&mount);
    free(path);
    return is_mount
               ? upgrade(given, true)
               : complain(given, "not the mount point of a Gabion filesystem");
}

/* The mount through which to upgrade the filesystem of `like`, or NULL. A
 * client of 0.6.0 takes the request only at its root. */
static const struct mountpoint_line *choose(const struct mountpoint_line *lines,
                                            size_t n,
                                            const struct mountpoint_line *like)
{
    const struct mountpoint_line *chosen = nullptr;

    for (size_t i = 0; i < n; i++) {
        if (mountpoint_is_same_filesystem(&lines[i], like) &&
            (chosen == nullptr || (strcmp(chosen->root, "/") != 0 &&
                                   strcmp(lines[i].root, "/") == 0)) &&
            mountpoint_is_reachable(&lines[i])) {
            chosen = &lines[i];
        }
    }
    return chosen;
}

/* A filesystem with several mount points is upgraded once. */
static bool upgrade_all(void)
{
    struct mountpoint_line *lines;
    size_t n;
    int rc = mountpoint_list(nullptr, &lines, &n);
    bool ok = rc == 0 || complain(MOUNTPOINT_TABLE, err_text(rc));

    for (size_t i = 0; rc == 0 && i < n; i++) {
        if (choose(lines, n, &lines[i]) == &lines[i]) {
            ok = upgrade(lines[i].path, false) && ok;
        }
    }
    free(lines);
    upgrade_fstab_check("/etc/fstab", stderr);
    return ok;
}

int upgrade_command_run(char *const *paths)
{
    bool ok = *paths != nullptr || upgrade_all();

    for (; *paths != nullptr; paths++) {
        ok = upgrade_named(*paths) && ok;
    }
    return ok ? EXIT_SUCCESS : DAEMON_EXIT_MOUNT;
}
