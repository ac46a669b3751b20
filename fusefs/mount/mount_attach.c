/* Mounts the filesystem in the kernel, as the type fuse or fuseblk, and removes
 * it again. */
#include <errno.h>
#include <fcntl.h>
#include <linux/mount.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/writebacks.h"
#include "fusefs/process/auto_unmount.h"
#include "fusefs/process/guard.h"
#include "fusefs/system/bdi.h"
#include "fusefs/system/fuseblk.h"
#include "fusefs/system/netdev.h"
#include "fusefs/system/seal.h"

#include "client/api/fs_outage.h"

/* The mount does not wait longer for the attributes of its root. */
constexpr int LEARN_MS = 1000;

/* The last error message from libfuse while mounting, for the user. */
static struct errmsg complaint TRANSIENT;

PRINTF_LIKE(2, 0)
static void log_fuse(enum fuse_log_level level,
                     const char *format,
                     va_list args)
{
    char line[256];

    /* The format is libfuse's own. */
    (void)vsnprintf(line, sizeof line, format, args); /* NOLINT */
    line[strcspn(line, "\n")] = '\0';
    if (level <= FUSE_LOG_ERR) {
        errmsg_set(&complaint, "%s", line);
    }
    log_debug("libfuse: %s", line);
}

void mount_capture_fuse_log(void)
{
    fuse_set_log_func(log_fuse);
}

bool mount_is_read_only(const struct mount *mount)
{
    return mount->options->client.read_only ||
           fs_is_read_only(mount->ops.client);
}

bool mount_has_inotify(const struct mount *mount)
{
    return mount->options->inotify &&
           !mount->succession->origin->is_by_descriptor &&
           !fs_is_snapshot(fs_root(mount->ops.client));
}

/* `blk` is NULL for a plain mount. */
static int add_options(const struct mount *mount,
                       const struct fuseblk *blk,
                       char **list)
{
    const struct options *options = mount->options;
    bool is_root = geteuid() == 0;
    bool ok = fuse_opt_add_opt(list, "subtype=gabion") == 0 &&
              fuse_opt_add_opt(list, "default_permissions") == 0;
    char *name = nullptr;

    if (ok && asprintf(&name, "fsname=%s",
                       blk != nullptr ? blk->source : options->source) >= 0) {
        ok = fuse_opt_add_opt_escaped(list, name) == 0;
        free(name);
    }
    if (ok && blk != nullptr) {
        ok = fuse_opt_add_opt(list, "blkdev,blksize=4096") == 0;
    }
    if (ok && is_root) {
        ok = fuse_opt_add_opt(list, "dev") == 0 &&
             fuse_opt_add_opt(list, "suid") == 0;
    }
    if (ok && options->allow_other) {
        ok = fuse_opt_add_opt(list, "allow_other") == 0;
    }
    if (ok && mount_is_read_only(mount) && !mount_has_inotify(mount)) {
        ok = fuse_opt_add_opt(list, "ro") == 0;
    }
    if (ok && options->mount_flags[0] != '\0') {
        ok = fuse_opt_add_opt(list, options->mount_flags) == 0;
    }
    return ok ? 0 : -ENOMEM;
}

int mount_new_session(struct mount *mount, const struct fuseblk *blk)
{
    struct fuse_args args = FUSE_ARGS_INIT(0, nullptr);
    char *list = nullptr;
    int rc = add_options(mount, blk, &list);

    if (rc == 0 && (fuse_opt_add_arg(&args, "gabion-fusefs") != 0 ||
                    fuse_opt_add_arg(&args, "-o") != 0 ||
                    fuse_opt_add_arg(&args, list) != 0)) {
        rc = -ENOMEM;
    }
    if (rc == 0) {
        mount->ops.session =
            fuse_session_new(&args, &ops_table, sizeof ops_table, &mount->ops);
        rc = mount->ops.session != nullptr ? 0 : -EINVAL;
    }
    free(list);
    fuse_opt_free_args(&args);
    return rc;
}

/* Use the last line of the file as the error message. */
static void read_complaint(int fd)
{
    char said[sizeof complaint.text];
    ssize_t n = pread(fd, said, sizeof said - 1, 0);
    char *line;

    said[n > 0 ? n : 0] = '\0';
    while (n > 0 && said[n - 1] == '\n') {
        said[--n] = '\0';
    }
    line = strrchr(said, '\n');
    line = line != nullptr ? line + 1 : said;
    if (*line != '\0') {
        errmsg_set(&complaint, "%s", line);
    }
}

/* For unprivileged users libfuse runs fusermount3, which prints its errors to
 * stderr. Capture them. */
static int mount_session(struct mount *mount)
{
    int heard = memfd_create("complaint", MFD_CLOEXEC);
    int saved = heard >= 0 ? fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 3) : -1;
    int sealed = seal_lift(mount->mountpoint);
    int rc;

    if (saved >= 0) {
        (void)dup2(heard, STDERR_FILENO);
    }
    rc = fuse_session_mount(mount->ops.session, mount->mountpoint);
    if (saved >= 0) {
        (void)dup2(saved, STDERR_FILENO);
        (void)close(saved);
    }
    seal_restore(sealed);
    if (rc != 0 && complaint.text[0] == '\0' && heard >= 0) {
        read_complaint(heard);
    }
    if (heard >= 0) {
        (void)close(heard);
    }
    return rc == 0 ? 0 : -EIO;
}

/* Create the session and mount it. After an error there is no session. */
static int mount_as(struct mount *mount, const struct fuseblk *blk)
{
    int rc;

    complaint.text[0] = '\0';
    rc = mount_new_session(mount, blk);
    if (rc == 0) {
        rc = mount_subtree_is_needed(mount)
                 ? mount_subtree_create(mount, blk, &complaint)
                 : mount_session(mount);
    }
    if (rc != 0 && mount->ops.session != nullptr) {
        fuse_session_destroy(mount->ops.session);
        mount->ops.session = nullptr;
    }
    return rc;
}

/* Detach a mount whose client has died, and its cover. This is left to the last
 * moment, because programs can then write to the directory below it. */
int mount_remove_dead(const char *mountpoint)
{
    while (mountpoint_is_dead(mountpoint)) {
        log_info("replacing a dead mount mountpoint=%s", mountpoint);
        if (!mountpoint_detach(mountpoint) && mountpoint_is_dead(mountpoint)) {
            errmsg_set(&complaint,
                       "it has a dead mount; remove that with 'umount -l'");
            return -EBUSY;
        }
    }
    return 0;
}

static void warn_no_sync(const struct mount *mount, const struct errmsg *why)
{
    log_warn("syncfs will report no errors of this mount "
             "mountpoint=%s reason=\"%s\"",
             mount->mountpoint, why->text);
}

/* Returns whether to mount with the type fuseblk, and then initializes `blk`.
 */
static bool prepare_fuseblk(const struct mount *mount, struct fuseblk *blk)
{
    const struct options *options = mount->options;
    struct errmsg why = { "" };
    bool is_needed = false;
    int rc =
        options->syncfs == OPTION_YES ? fuseblk_is_needed(&is_needed, &why) : 0;

    if (rc == 0 && is_needed) {
        rc = fuseblk_init(blk, 0, options->source, mount_subtree_top(mount),
                          &why);
    }
    if (rc != 0) {
        warn_no_sync(mount, &why);
    }
    return rc == 0 && is_needed;
}

/* A plain mount is the fallback, so that one fstab line suits all machines. */
static int replace_mount(struct mount *mount)
{
    struct fuseblk blk;
    bool is_blk = prepare_fuseblk(mount, &blk);
    int rc = mount_subtree_is_needed(mount)
                 ? 0
                 : mount_remove_dead(mount->mountpoint);

    if (is_blk) {
        if (rc == 0 && mount_as(mount, &blk) != 0) {
            warn_no_sync(mount, &complaint);
        }
        fuseblk_close(&blk);
    }
    return rc != 0 || mount->ops.session != nullptr ? rc
                                                    : mount_as(mount, nullptr);
}

/* There is no fallback, because another device would invalidate the handles of
 * all NFS clients. A dead mount must go first, since it has the device. */
static int replace_on_stable_device(struct mount *mount)
{
    const struct options *options = mount->options;
    struct fuseblk blk;
    int rc = mount_remove_dead(mount->mountpoint);

    if (rc == 0) {
        rc = fuseblk_init(&blk, mount->stable_number, options->source,
                          mount_subtree_top(mount), &complaint);
    }
    if (rc == 0) {
        rc = mount_as(mount, &blk);
        fuseblk_close(&blk);
    }
    if (rc == 0 && options->syncfs == OPTION_YES) {
        struct errmsg why;
        bool is_needed;

        if (fuseblk_is_needed(&is_needed, &why) != 0) {
            warn_no_sync(mount, &why);
        }
    }
    return rc;
}

void mount_start_guard(struct mount *mount)
{
    const int *fds = mount->succession->fds;
    int rc =
        guard_start(&mount->own, fds[SUCCESSION_DEVICE], fds[SUCCESSION_PARENT],
                    fs_session_fd(mount->ops.client), &mount->guard);

    if (rc != 0) {
        log_warn("cannot start " GUARD_NAME " error=\"%s\"", err_text(rc));
    }
}

bool mount_hides_files(const struct mount *mount)
{
    return !mount->options->nonempty &&
           mountpoint_has_entries(mount->mountpoint);
}

void mount_note_attached(struct mount *mount, bool hides_files)
{
    struct mountpoint_line found;
    int rc;

    if (hides_files) {
        log_warn("the mount point is not empty, and its local files are hidden "
                 "until the unmount mountpoint=%s",
                 mount->mountpoint);
    }
    if (mountpoint_find(mount->mountpoint, &found) == 0 &&
        mountpoint_is_gabion(&found)) {
        found.is_shared = mount->share.is_shared;
        mount->own = found;
    } else {
        log_warn("mount not found in /proc/self/mountinfo, it will not be "
                 "unmounted on a signal mountpoint=%s",
                 mount->mountpoint);
    }
    rc = netdev_mark(mount->mountpoint);
    if (rc != 0) {
        log_warn("cannot add the option _netdev, so a shutdown may stop the "
                 "network before this mount error=\"%s\"",
                 err_text(rc));
    }
}

static int mount_on_directory(struct mount *mount)
{
    bool hides_files = mount_hides_files(mount);
    int rc = mount->options->stable_device ? replace_on_stable_device(mount)
                                           : replace_mount(mount);

    /* The kernel would refuse the echo on a read-only filesystem. That of a
     * pending mount is writable for those that may join it. */
    mount->succession->origin->refuses_changes =
        mount_has_inotify(mount) &&
        (mount->share.is_pending ? fs_is_read_only(mount->ops.client)
                                 : mount_is_read_only(mount));
    if (rc != 0 || mount->share.is_pending) {
        return rc;
    }
    mount->succession->fds[SUCCESSION_DEVICE] =
        fuse_session_fd(mount->ops.session);
    mount_note_attached(mount, hides_files);
    if (mount->options->nosymfollow) { /* libfuse does not know it */
        rc = mountpoint_restrict(mount->mountpoint, MOUNT_ATTR_NOSYMFOLLOW);
    }
    if (rc != 0) {
        errmsg_set(&complaint, "nosymfollow needs root, and Linux 5.14");
        (void)mountpoint_detach(mount->mountpoint);
        return rc;
    }
    if (mount->succession->origin->refuses_changes && mount->own.id != 0) {
        (void)mountpoint_restrict(mount->mountpoint, MOUNT_ATTR_RDONLY);
    }
    auto_unmount_watch(&mount->own);
    return 0;
}

int mount_attach(struct mount *mount, struct errmsg *msg)
{
    int rc = echo_listen(mount->echo, msg);

    if (rc != 0) {
        return rc;
    }
    fs_record_session(mount->ops.client);
    ops_set_deadline(clock_mono_ms() + LEARN_MS);
    fs_outage_learn_root(mount->ops.client);
    ops_set_deadline(0);
    (void)pthread_mutex_lock(&mount->lock);
    rc = mount->succession->origin->is_by_descriptor
             ? mount_new_session(mount, nullptr)
             : mount_on_directory(mount);
    mount->is_attached = rc == 0 && !mount->share.is_pending;
    rc = rc != 0 ? rc : mount_open_channel(mount);
    rc = rc != 0 ? rc : ops_attach_cache(&mount->ops, mount_device(mount));
    (void)pthread_mutex_unlock(&mount->lock);
    if (rc == 0) {
        mount_start_guard(mount);
    } else {
        errmsg_set(msg, "cannot mount on %s: %s", mount->mountpoint,
                   complaint.text[0] != '\0' ? complaint.text : err_text(rc));
    }
    return rc;
}

/* Unmounting a fuseblk filesystem waits for a reply, and the parent keeps the
 * device open. libfuse unmounts whatever is at the path on which it has
 * mounted. */
static void remove_own(struct mount *mount)
{
    if (mount->own.device_major != 0) {
        log_warn("the mount is now disconnected; remove it with 'umount' "
                 "mountpoint=%s",
                 mount->own.path);
    } else if (mount->succession->is_successor || mount->share.is_pending) {
        (void)mountpoint_detach(mount->own.path);
    } else if (strcmp(mount->own.path, mount->mountpoint) == 0) {
        fuse_session_unmount(mount->ops.session);
    }
}

/* Linux ends the connection of all mounts of a filesystem, and tells no reason.
 * After an ordinary unmount, a new filesystem may have the same numbers, and a
 * probe would make that one busy. */
static void log_dead_mounts(const struct mount *mount)
{
    struct mountpoint_line *lines = nullptr;
    size_t n = 0;

    if (mount->own.id != 0 && mountpoint_list(&mount->own, &lines, &n) == 0 &&
        (mount->bdi_fd < 0 || bdi_exists(mount->bdi_fd))) {
        for (size_t i = 0; i < n; i++) {
            if (mountpoint_is_dead(lines[i].path)) {
                log_error(
                    "the mount has been disconnected, as by 'umount -f' "
                    "of it or of a bind mount of it; restart its unit, or "
                    "mount it again mountpoint=%s",
                    lines[i].path);
            }
        }
    }
    free(lines);
}

void mount_detach(struct mount *mount)
{
    echo_free(mount->echo);
    mount->echo = nullptr;
    if (mount->ops.session != nullptr) {
        fs_cache_detach(mount->ops.client);
        mount_sync_end(mount);
        guard_stop(mount->guard);
        writebacks_free(mount->ops.writebacks);
        mount->ops.channel.writebacks = mount->ops.writebacks = nullptr;
        sleep_watch_free(mount->sleep);
        mount->sleep = nullptr;
        (void)pthread_mutex_lock(&mount->lock);
        inflight_free(mount->ops.channel.inflight);
        mount->ops.channel.inflight = nullptr;
        (void)pthread_mutex_unlock(&mount->lock);
        intake_free(mount->ops.channel.intake);
        mount->ops.channel.intake = nullptr;
        if (mount->is_attached && mount_locate(mount) == 0) {
            remove_own(mount);
        } else if (mount->is_attached && !mount->is_stopping) {
            log_dead_mounts(mount);
        }
        fuse_session_destroy(mount->ops.session);
        mount->ops.session = nullptr;
    }
    if (mount->bdi_fd >= 0) {
        (void)close(mount->bdi_fd);
        mount->bdi_fd = -1;
    }
}
