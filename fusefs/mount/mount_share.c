/* A mount that uses the client of another one (docs/design/sharing.md). */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/log.h"
#include "common/text/path.h"
#include "common/thread/signal_set.h"
#include "fusefs/mount/mount_survey.h"
#include "fusefs/process/siblings.h"
#include "fusefs/system/mount_query.h"
#include "fusefs/system/scope.h"

#include "client/api/mount_overlap.h"
#include "client/api/options_request.h"

/* The other client may be unmounted or handed over after its reply. */
constexpr unsigned ATTEMPTS_MAX = 3;

constexpr int GREETING_MS = 3000;

void mount_share_init(struct mount *mount)
{
    const struct options *options = mount->options;
    struct mount_share *share = &mount->share;

    share->is_apart = options->nosharecache ||
                      options->client.snapshot != nullptr ||
                      mount->succession->origin->is_by_descriptor;
    share->is_shared =
        !share->is_apart && geteuid() == 0 && subtree_is_possible();
    share->is_tied = options->foreground || options->pid_file != nullptr ||
                     scope_is_service();
    mount->own.is_shared = share->is_shared;
}

void mount_share_notice_writers(struct mount *mount)
{
    struct mountpoint_line *lines = nullptr;
    size_t n = 0;

    if (mount->share.is_shared && mount->options->client.read_only &&
        mount->own.id != 0 && mountpoint_list(&mount->own, &lines, &n) == 0) {
        for (size_t i = 0; i < n; i++) {
            if (!lines[i].is_read_only) {
                fs_gain_writable_mount(mount->ops.client);
            }
        }
    }
    free(lines);
}

bool mount_is_in_place(const struct options *options)
{
    char *path = realpath(options->mountpoint, nullptr);
    size_t hosts_length =
        (size_t)(strstr(options->source, ":/") + 1 - options->source);
    struct mountpoint_line line;
    char directory[PATH_MAX];
    bool is = path != nullptr && mountpoint_find(path, &line) == 0 &&
              strcmp(line.root, "/") != 0 &&
              strncmp(line.source, options->source, hosts_length) == 0 &&
              mount_overlap_directory(line.source, line.root, directory) &&
              strcmp(directory + 1, options->subdir) == 0;

    free(path);
    return is;
}

/* ----------------------------------------------------------------- the lock */

/* Another user's file would let that user delay every mount. */
static int open_lock(const char *path)
{
    int fd = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    struct stat file;

    if (fd >= 0 && (fstat(fd, &file) != 0 || file.st_uid != geteuid())) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/* Two commands that start at once would each find no other mount. Each cluster
 * has one byte of the user's file. */
static void lock(struct mount *mount)
{
    struct flock range = {
        .l_type = F_WRLCK,
        .l_start = (off_t)(fs_scope(mount->ops.client).cluster >> 2),
        .l_len = 1,
    };
    char path[64];
    int fd = geteuid() == 0 ? open_lock("/run/gabion-mounts.lock") : -1;

    if (fd < 0) {
        (void)snprintf(path, sizeof path, "/tmp/gabion-mounts-%u.lock",
                       (unsigned)geteuid());
        fd = open_lock(path);
    }
    if (fd < 0 || TEMP_FAILURE_RETRY(fcntl(fd, F_SETLKW, &range)) != 0) {
        log_debug("cannot exclude other mount commands");
    }
    mount->share.lock_fd = fd;
}

void mount_share_unlock(struct mount *mount)
{
    if (mount->share.lock_fd >= 0) {
        (void)close(mount->share.lock_fd);
        mount->share.lock_fd = -1;
    }
}

/* ------------------------------------------------------------------ joining */

/* Returns a top of the whole filesystem, whose source has this mount's hosts,
 * or a negative errno. */
static int open_whole(const struct options *options,
                      const struct survey_partner *partner)
{
    const char *top_directory = partner->root_directory;
    const struct mountpoint_line *any = &partner->any;
    struct subtree_filesystem filesystem = {
        .device = partner->pid > 0
                      ? siblings_copy_fd(partner->pid, partner->device)
                      : -EPERM,
        .flags = options->mount_flags,
        .is_fuseblk = any->device_major != 0,
        .is_read_only = any->has_read_only_filesystem,
    };
    struct fuseblk blk = { .device_fd = -1, .old_cwd_fd = -1 };
    unsigned number = 0;
    int rc = filesystem.device >= 0 ? 0 : filesystem.device;

    filesystem.source = blk.source;
    if (rc == 0 && filesystem.is_fuseblk) {
        rc = fuseblk_find_number(any->device_major, any->device_minor, &number);
        rc = rc != 0 ? rc
                     : fuseblk_init_again(&blk, number, options->source,
                                          top_directory + 1);
    } else if (rc == 0) {
        mount_subtree_source(options, top_directory + 1, blk.source);
    }
    if (rc == 0) {
        rc = subtree_open(&filesystem);
        fuseblk_close(&blk);
    }
    if (filesystem.device >= 0) {
        (void)close(filesystem.device);
    }
    return rc;
}

/* A container may not get the device, but can copy a mount that it sees. */
static int open_top(const struct options *options,
                    const struct survey_partner *partner,
                    const char **ret_directory)
{
    int top = open_whole(options, partner);

    *ret_directory = partner->root_directory;
    if (top < 0 && partner->outer.id != 0) {
        *ret_directory = partner->outer_directory;
        top = subtree_copy(&partner->outer);
    }
    return top;
}

/* Errors: -ESTALE the filesystem is not the expected one; any other */
static int join(struct mount *mount, const struct survey_partner *partner)
{
    const char *subdir = mount->options->subdir;
    struct mountpoint_line found;
    const char *directory;
    int top = open_top(mount->options, partner, &directory);
    int rc = top >= 0 ? subtree_identify(top, &found) : top;

    if (rc == 0 && !mountpoint_is_same_filesystem(&found, &partner->any)) {
        rc = -ESTALE;
    }
    if (rc == 0 && partner->any.has_read_only_filesystem &&
        !mount_is_read_only(mount)) {
        rc = subtree_allow_writes(top);
    }
    if (rc == 0) {
        const char *rest = subdir + strlen(directory + 1);

        assert(strncmp(subdir, directory + 1, strlen(directory + 1)) == 0);
        rc = subtree_start(&mount->share.child, top, rest + (*rest == '/'));
    }
    if (top >= 0) {
        (void)close(top);
    }
    return rc != 0 ? rc : mount_subtree_attach(mount);
}

/* The client examines its mounts whenever it describes itself. If a signal has
 * reached it since the survey, it may not have seen the new one.
 * Errors: -ESTALE the client is ending, and the mount has been removed again */
static int greet(struct mount *mount)
{
    struct mountpoint_line own = mount->own;
    struct mount_query_reply reply;
    int rc =
        own.id != 0
            ? mount_query((struct mount_query_target){ &own, .device = -1 },
                          OPTIONS_REQUEST_XATTR, GREETING_MS, &reply)
            : -ENODATA;

    own.is_shared = false;
    if (rc == -ENOTCONN ||
        (rc == 0 && options_request_is_set(reply.text, "is_failing"))) {
        if (mountpoint_locate(&own) == 0) {
            (void)mountpoint_detach(own.path);
        }
    } else if (rc != -ENOENT || mountpoint_update(&own) != -ENOENT) {
        return 0;
    }
    mount->own.id = 0;
    return -ESTALE;
}

static void complete_join(struct mount *mount)
{
    mount->share.has_joined = true;
    mount->own.is_shared = false;
    mount_device_adopt(mount);
    mount_share_unlock(mount);
}

static enum survey_choice choice_of(const struct mount_share *share,
                                    unsigned attempt)
{
    if (attempt > ATTEMPTS_MAX) {
        return SURVEY_VISIBLE;
    }
    return share->is_shared && !share->is_tied ? SURVEY_ANY
                                               : SURVEY_OVERLAPPING;
}

int mount_share_decide(struct mount *mount, struct errmsg *msg)
{
    struct mount_share *share = &mount->share;
    struct survey_partner partner = { .is_found = false };
    char *path = nullptr;
    int rc;

    if (mount->succession->origin->is_by_descriptor) {
        return 0;
    }
    if (!share->is_apart) {
        lock(mount);
    }
    /* Another mount command may have succeeded while this one was waiting. */
    rc = mountpoint_check(mount->mountpoint, &path, msg);
    free(path);
    for (unsigned i = 1; rc == 0 && !share->is_apart; i++) {
        rc = survey_run(mount, choice_of(share, i), &partner, msg);
        if (rc != 0 || !partner.is_found) {
            break;
        }
        rc = join(mount, &partner);
        rc = rc != 0 ? rc : greet(mount);
        if (rc == 0) {
            complete_join(mount);
            break;
        }
        if (i >= ATTEMPTS_MAX && partner.overlaps && !partner.is_hidden) {
            struct errmsg why;

            errmsg_set(&why,
                       "its client is out of this process's reach (%s): mount "
                       "the outer directory first",
                       err_text(rc));
            survey_refuse(partner.any.path, why.text, msg);
            break;
        }
        rc = 0;
    }
    return rc;
}

/* ------------------------------------------------------------------ staying */

/* Returns whether a signal has come before the end of the mount. */
static bool await_end(struct mountpoint_line *own)
{
    struct pollfd polled[2] = { { .events = POLLIN }, { .events = POLLPRI } };
    const sigset_t set = SIGNAL_SET(SIGINT, SIGTERM, SIGHUP);

    polled[0].fd = signalfd(-1, &set, SFD_CLOEXEC);
    polled[1].fd = open(MOUNTPOINT_TABLE, O_RDONLY | O_CLOEXEC);
    while (polled[0].revents == 0 && mountpoint_update(own) != -ENOENT) {
        (void)poll(polled, 2, -1);
    }
    (void)close(polled[0].fd);
    (void)close(polled[1].fd);
    return polled[0].revents != 0;
}

void mount_share_stay(struct mount *mount)
{
    const struct options *options = mount->options;

    assert(mount->share.has_joined && !mount->own.is_shared);
    daemon_ready(mount->daemon, options->log_file != nullptr);
    log_set_level(options->log_level);
    log_info("mounted with the client of another mount source=%s mountpoint=%s",
             options->source, mount->mountpoint);
    if (mount->share.is_tied && await_end(&mount->own)) {
        int rc = mountpoint_locate(&mount->own);

        if (rc == 0 || rc == -EBUSY) {
            (void)mountpoint_run("sync", "-f", mount->own.path);
        }
        if (rc == 0) {
            (void)mountpoint_detach(mount->own.path);
        }
    }
}
