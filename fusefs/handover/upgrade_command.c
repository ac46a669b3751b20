#include "fusefs/handover/upgrade_command.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include "common/array.h"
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
        return complain(path, errno == EOPNOTSUPP || errno == ENODATA
                                  ? "its client is older than 0.4.0; unmount "
                                    "it and mount it again"
                                  : err_text(errno));
    }
    if (strncmp(reply, UPGRADE_REPLY_SUCCESS, strlen(UPGRADE_REPLY_SUCCESS)) !=
        0) {
        return complain(path, reply);
    }
    (void)printf("%s: %s\n", path, reply);
    return true;
}

static bool is_upgradable(const struct mountpoint_line *mount)
{
    return mountpoint_is_gabion(mount) && strcmp(mount->root, "/") == 0;
}

static bool upgrade_named(const char *given)
{
    struct mountpoint_line mount;
    char *path = realpath(given, NULL);
    bool is_mount;

    if (path == NULL) {
        return complain(given, err_text(errno));
    }
    is_mount = mountpoint_find(path, &mount) == 0 && is_upgradable(&mount);
    free(path);
    return is_mount
               ? upgrade(given, true)
               : complain(given, "not the mount point of a Gabion filesystem");
}

/* A filesystem with several mount points is upgraded once. */
static bool upgrade_all(void)
{
    FILE *file = fopen(MOUNTPOINT_TABLE, "re");
    struct mountpoint_line mount;
    dev_t *done = NULL;
    size_t n_done = 0;
    bool ok = true;

    if (file == NULL) {
        return complain(MOUNTPOINT_TABLE, err_text(errno));
    }
    while (mountpoint_read_line(file, &mount)) {
        bool is_due =
            is_upgradable(&mount) && mountpoint_locate(&mount) != -ENOENT;

        for (size_t i = 0; is_due && i < n_done; i++) {
            is_due = done[i] != makedev(mount.device_major, mount.device_minor);
        }
        if (is_due && ARRAY_GROW(&done, n_done) == 0) {
            done[n_done++] = makedev(mount.device_major, mount.device_minor);
        }
        ok = (!is_due || upgrade(mount.path, false)) && ok;
    }
    free(done);
    (void)fclose(file);
    return ok;
}

int upgrade_command_run(char *const *paths)
{
    bool ok = *paths != NULL || upgrade_all();

    for (; *paths != NULL; paths++) {
        ok = upgrade_named(*paths) && ok;
    }
    return ok ? EXIT_SUCCESS : DAEMON_EXIT_MOUNT;
}
