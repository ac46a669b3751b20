#include "fusefs/options/remount.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/config/mountpoint_line.h"
#include "common/config/setting.h"
#include "common/text/match.h"
#include "fusefs/ops/upgrade_request.h"
#include "fusefs/options/changes.h"
#include "fusefs/options/option_list.h"
#include "fusefs/options/sharing.h"

#include "client/api/options_request.h"

/* Units that share a client may be reloaded together. */
constexpr unsigned ATTEMPTS_MAX = 300;
constexpr int ATTEMPT_MS = 100;

/* mount(8) keeps the flags that a remount does not name. */
#define DEFAULT_FLAGS "suid,dev,exec,symfollow,atime,relatime,"

struct comparison {
    const char *wanted;  /* borrowed: as from option_list_describe() */
    const char *running; /* likewise */
    FILE *changes;       /* borrowed: gets those for the client */
};

/* The kernel enforces "ro" on its own. mount(8) adds "relatime" from the
 * kernel's flags, whatever the client does. The others concern only a command.
 */
static bool needs_no_client(const char *name)
{
    static const char *const names[] = { "ro",       "relatime",    "remount",
                                         "nonempty", "nosymfollow", "symfollow",
                                         nullptr };

    return text_is_among(name, names);
}

static bool can_apply(const struct comparison *comparison, const char *name)
{
    const char *wanted = options_request_find(comparison->wanted, name);
    const char *running = options_request_find(comparison->running, name);

    if (wanted == nullptr || needs_no_client(name)) {
        return true;
    }
    if (strcmp(name, "rw") == 0) { /* see MountOrigin.refuses_changes */
        return options_request_is_set(comparison->wanted, "ro") ||
               options_request_is(comparison->running, "refuses_changes",
                                  "0") ||
               !options_request_is_set(comparison->running, "ro") ||
               !options_request_is_set(comparison->running, "inotify");
    }
    return running != nullptr &&
           strncmp(wanted, running, strcspn(wanted, "\n") + 1) == 0;
}

/* An option_list_visitor. A successor has another working directory. */
static int check_option(const void *context,
                        const struct setting *setting,
                        struct errmsg *msg)
{
    const struct comparison *comparison = context;
    const char *name = setting->name;
    const char *value = options_request_find(comparison->wanted, name);

    if (can_apply(comparison, name)) {
        return 0;
    }
    if (!changes_are_possible(name)) {
        errmsg_set(msg,
                   "a remount cannot change the option '%s'; unmount the "
                   "filesystem and mount it again, or restart its unit",
                   name);
        return -EINVAL;
    }
    if (strcmp(name, "log_file") == 0 && *value != '/' && *value != '\n') {
        errmsg_set(msg, "a remount needs an absolute path for log_file");
        return -EINVAL;
    }
    (void)fprintf(comparison->changes, "%s=%.*s\n", name,
                  (int)strcspn(value, "\n"), value);
    return 0;
}

/* The client may be that of another mount, or of an earlier release. */
static int check_unnamed(const struct comparison *comparison,
                         const struct setting_table *table,
                         struct errmsg *msg)
{
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < table->n_rows; i++) {
        const struct setting *setting = setting_at(table, i);

        if (!sharing_ignores(setting->name) &&
            options_request_find(comparison->running, setting->name) !=
                nullptr) {
            rc = check_option(comparison, setting, msg);
        }
    }
    return rc;
}

static int send_changes(const char *mountpoint, int fd, struct errmsg *msg)
{
    char reply[sizeof(struct errmsg) + 1] = "";
    char name[sizeof UPGRADE_REQUEST_XATTR + 16];
    ssize_t n = -1;

    (void)snprintf(name, sizeof name, UPGRADE_REQUEST_XATTR ".%d", fd);
    for (unsigned i = 0; i < ATTEMPTS_MAX; i++) {
        n = getxattr(mountpoint, name, reply, sizeof reply - 1);
        reply[n > 0 ? n : 0] = '\0';
        if (strstr(reply, UPGRADE_REPLY_BUSY) == nullptr) {
            break;
        }
        (void)poll(nullptr, 0, ATTEMPT_MS);
    }
    if (n < 0) {
        (void)snprintf(reply, sizeof reply, "%s",
                       errno == EOPNOTSUPP || errno == ENODATA
                           ? "run 'gabion-fusefs --upgrade' first"
                           : err_text(errno));
    }
    if (strncmp(reply, UPGRADE_REPLY_SUCCESS, strlen(UPGRADE_REPLY_SUCCESS)) !=
        0) {
        errmsg_set(msg, "cannot change the options: %s", reply);
        return -EIO;
    }
    return 0;
}

/* Whether the filesystem at `path` has another mount. */
static bool has_other_mount(const char *path)
{
    struct statx root;

    return statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, 0, &root) == 0 &&
           mountpoint_count(makedev(root.stx_dev_major, root.stx_dev_minor)) >
               1;
}

/* For a user other than root. Such a mount is always nosuid and nodev. */
static int check_flags(const struct options *options,
                       const char *running,
                       struct errmsg *msg)
{
    const char *noexec = strstr(options->mount_flags, "noexec");
    struct statvfs kernel;

    if (options_request_is_set(running, "ro") != options->client.read_only ||
        options_request_is_set(running, "nosymfollow") !=
            options->nosymfollow ||
        (statvfs(options->mountpoint, &kernel) == 0 &&
         ((kernel.f_flag & ST_NOEXEC) != 0) !=
             (noexec != nullptr && strstr(noexec, ",exec") == nullptr))) {
        errmsg_set(msg, "only root can change ro, noexec or nosymfollow by a "
                        "remount; unmount the filesystem and mount it again, "
                        "or restart its unit");
        return -EPERM;
    }
    return 0;
}

/* A dead client cannot tell, and only its flags are changed. */
static int change_client(const struct options *options,
                         bool is_complete,
                         bool *ret_is_shared,
                         struct errmsg *msg)
{
    char running[XATTR_SIZE_MAX + 1];
    struct comparison comparison = { options->description, running, nullptr };
    ssize_t n = getxattr(options->mountpoint, OPTIONS_REQUEST_XATTR, running,
                         XATTR_SIZE_MAX);
    int rc;

    *ret_is_shared = false;
    if (n < 0 && errno == ENOTCONN && is_complete) {
        errmsg_set(msg, "the mount is dead; restart its unit");
        return -ENOTCONN;
    }
    if (n < 0 && geteuid() != 0) {
        rc = -errno;
        errmsg_set(msg, "cannot query the mount: %s", err_text(rc));
        return rc;
    }
    if (n < 0) {
        return 0;
    }
    running[n] = '\0';
    if (geteuid() != 0 && check_flags(options, running, msg) != 0) {
        return -EPERM;
    }
    *ret_is_shared = options_request_is_set(running, "is_shared") &&
                     has_other_mount(options->mountpoint);
    comparison.changes = fdopen(memfd_create("changes", MFD_CLOEXEC), "w");
    if (comparison.changes == nullptr) {
        return -ENOMEM;
    }
    rc = option_list_visit(options->list, check_option, &comparison, msg);
    if (rc == 0 && is_complete) {
        rc = check_unnamed(&comparison, &option_list_conf, msg);
        rc = rc != 0 ? rc : check_unnamed(&comparison, &option_list_mount, msg);
    }
    if (rc == 0 && ftell(comparison.changes) > 0) {
        rc = fflush(comparison.changes) != 0
                 ? -ENOMEM
                 : send_changes(options->mountpoint, fileno(comparison.changes),
                                msg);
    }
    (void)fclose(comparison.changes);
    return rc;
}

/* Without "bind", "ro" would also reach the mounts that share the client. */
int remount_run(const struct options *options,
                bool is_complete,
                struct errmsg *msg)
{
    bool is_shared;
    char *flags;
    int rc;

    errmsg_set(msg, "out of memory");
    rc = change_client(options, is_complete, &is_shared, msg);
    if (rc != 0 || geteuid() != 0) {
        return rc;
    }
    if (asprintf(&flags, "remount,%s%s%s%s%s%s",
                 is_complete ? DEFAULT_FLAGS : "",
                 is_shared && options->client.read_only ? "bind," : "",
                 options->client.read_only ? "ro" : "rw",
                 options->nosymfollow ? ",nosymfollow" : "",
                 options->mount_flags[0] != '\0' ? "," : "",
                 options->mount_flags) < 0) {
        return -ENOMEM;
    }
    /* libmount repeats the current options, such as user_id. FUSE ignores them
     * in mount(2), but refuses them in fsconfig(2), which libmount prefers from
     * 2.39 on. */
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
    (void)setenv("LIBMOUNT_FORCE_MOUNT2", "always", 1);
    (void)execlp("mount", "mount", "--internal-only", "-o", flags, "--",
                 options->mountpoint, nullptr);
    rc = -errno;
    errmsg_set(msg, "cannot run mount(8): %s", err_text(rc));
    free(flags);
    return rc;
}
