#include "fusefs/options/remount.h"

#include <errno.h>
#include <linux/limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/config/setting.h"
#include "fusefs/options/option_list.h"

#include "client/api/options_request.h"

struct comparison {
    const char *wanted;  /* borrowed: as from option_list_describe() */
    const char *running; /* likewise */
};

/* The kernel enforces "ro" on its own. mount(8) adds "relatime" from the
 * kernel's flags, whatever the client does. The others concern only a command.
 */
static bool needs_no_client(const char *name)
{
    static const char *const names[] = { "ro", "relatime", "remount",
                                         "nonempty" };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(name, names[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool can_apply(const struct comparison *comparison, const char *name)
{
    const char *wanted = options_request_find(comparison->wanted, name);
    const char *running = options_request_find(comparison->running, name);

    if (wanted == NULL || needs_no_client(name)) {
        return true;
    }
    if (strcmp(name, "rw") == 0) { /* see MountOrigin.refuses_changes */
        return options_request_is_set(comparison->wanted, "ro") ||
               !options_request_is_set(comparison->running, "ro") ||
               !options_request_is_set(comparison->running, "inotify");
    }
    return running != NULL &&
           strncmp(wanted, running, strcspn(wanted, "\n") + 1) == 0;
}

/* An option_list_visitor. */
static int check_option(const void *context,
                        const struct setting *setting,
                        struct errmsg *msg)
{
    if (can_apply(context, setting->name)) {
        return 0;
    }
    errmsg_set(msg,
               "a remount cannot change the option '%s'; unmount the "
               "filesystem and mount it again",
               setting->name);
    return -EINVAL;
}

/* An older or dead client cannot tell, and only its flags are changed. */
static int check_options(const struct options *options, struct errmsg *msg)
{
    char running[XATTR_SIZE_MAX + 1];
    const struct comparison comparison = { options->description, running };
    ssize_t n = getxattr(options->mountpoint, OPTIONS_REQUEST_XATTR, running,
                         XATTR_SIZE_MAX);

    if (n < 0) {
        return 0;
    }
    running[n] = '\0';
    return option_list_visit(options->list, check_option, &comparison, msg);
}

void remount_run(const struct options *options, struct errmsg *msg)
{
    char *flags;

    errmsg_set(msg, "out of memory");
    if (check_options(options, msg) != 0 ||
        asprintf(&flags, "remount,%s%s%s",
                 options->client.read_only ? "ro" : "rw",
                 options->mount_flags[0] != '\0' ? "," : "",
                 options->mount_flags) < 0) {
        return;
    }
    /* libmount repeats the current options, such as user_id. FUSE ignores them
     * in mount(2), but refuses them in fsconfig(2), which libmount prefers from
     * 2.39 on. */
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
    (void)setenv("LIBMOUNT_FORCE_MOUNT2", "always", 1);
    (void)execlp("mount", "mount", "--internal-only", "-o", flags, "--",
                 options->mountpoint, NULL);
    errmsg_set(msg, "cannot run mount(8): %s", err_text(errno));
    free(flags);
}
