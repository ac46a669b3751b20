#include "ctl/setup/setup_trial.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/memory/arena.h"
#include "ctl/util/program.h"

#define HELPER "/sbin/mount.gabion"

/* Describe a failure by the text in the file. */
static void read_error(int fd, struct errmsg *msg)
{
    static const char name[] = "gabion-fusefs: ";
    char text[4096];
    ssize_t n = pread(fd, text, sizeof text - 1, 0);
    const char *line;

    while (n > 0 && text[n - 1] == '\n') {
        n--;
    }
    text[n > 0 ? n : 0] = '\0';
    line = strstr(text, name);
    errmsg_set(msg, "the trial mount has failed: %s",
               line != nullptr ? line + strlen(name) : text);
}

/* Its warnings would name the temporary directory, so they are dropped. */
static int run_quietly(const char *const *argv, struct errmsg *msg)
{
    int fd = memfd_create("errors", MFD_CLOEXEC);
    int rc = program_run(argv, fd, msg);

    if (rc == -EIO) {
        read_error(fd, msg);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

/* Errors: -EIO the mount has failed; -EBUSY it cannot be unmounted */
static int try_once(const char *source,
                    const char *dir,
                    const char *options,
                    struct errmsg *msg)
{
    const char *const mount[] = { "mount", "-t",   "gabion", "-o",   options,
                                  "--",    source, dir,      nullptr };
    const char *const umount[] = { "umount", dir, nullptr };
    struct stat root;
    int rc = run_quietly(mount, msg);
    int umount_rc;

    if (rc != 0) {
        return rc;
    }
    if (stat(dir, &root) != 0) {
        rc = -errno;
        errmsg_set(msg, "the trial mount does not work: %s", err_text(rc));
    }
    umount_rc = run_quietly(umount, rc == 0 ? msg : nullptr);
    return rc == 0 && umount_rc != 0 ? -EBUSY : rc;
}

/* The identity gets a path without the user's text, in which a comma would
 * begin another option. */
static int try_both(const char *source,
                    const char *dir,
                    const char *options,
                    bool *ret_has_stable_device,
                    struct errmsg *msg)
{
    struct arena arena = { 0 };
    const char *mountpoint = arena_printf(&arena, "%s/mnt", dir);
    const char *list = arena_printf(
        &arena, "identity=%s/identity.pem,%s%sretry=0", dir,
        options != nullptr ? options : "", options != nullptr ? "," : "");
    const char *stable = arena_printf(&arena, "stable_device,%s", list);
    int rc = mkdir(mountpoint, 0700) == 0 ? 0 : -errno;

    if (rc != 0) {
        errmsg_set(msg, "cannot create %s: %s", mountpoint, err_text(rc));
    } else {
        rc = try_once(source, mountpoint, stable, msg);
    }
    *ret_has_stable_device = rc == 0;
    /* This machine may have no loop device, or an overlapping mount may lack
     * the option. A last try shows that the cause has not just passed. */
    if (rc == -EIO && try_once(source, mountpoint, list, nullptr) == 0) {
        rc = try_once(source, mountpoint, stable, msg);
        *ret_has_stable_device = rc == 0;
        rc = rc == -EIO ? 0 : rc;
    }
    (void)rmdir(mountpoint);
    arena_close(&arena);
    return rc;
}

int setup_trial_run(const char *source,
                    const char *identity,
                    const char *options,
                    bool *ret_has_stable_device,
                    struct errmsg *msg)
{
    char dir[] = "/run/gabion-setup.XXXXXX";
    char link[sizeof dir + sizeof "/identity.pem"];
    char target[PATH_MAX];
    int rc;

    if (access(HELPER, X_OK) != 0) {
        errmsg_set(msg,
                   HELPER " is missing: install the package gabion-client");
        return -ENOENT;
    }
    if (realpath(identity, target) == nullptr || mkdtemp(dir) == nullptr) {
        rc = -errno;
        errmsg_set(msg, "cannot prepare the trial mount: %s", err_text(rc));
        return rc;
    }
    (void)snprintf(link, sizeof link, "%s/identity.pem", dir);
    if (symlink(target, link) != 0) {
        rc = -errno;
        errmsg_set(msg, "cannot create %s: %s", link, err_text(rc));
    } else {
        rc = try_both(source, dir, options, ret_has_stable_device, msg);
    }
    (void)unlink(link);
    (void)rmdir(dir);
    return rc;
}
