#include "ctl/setup/setup_bind.h"

#include <errno.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "ctl/setup/setup_identity.h"

#include "client/api/options_request.h"

/* The options of the other mount; empty if its client cannot report them. */
static const char *read_options(const char *path, struct arena *arena)
{
    char *text = arena_alloc(arena, XATTR_SIZE_MAX + 1);
    ssize_t n = getxattr(path, OPTIONS_REQUEST_XATTR, text, XATTR_SIZE_MAX);

    text[n > 0 ? n : 0] = '\0';
    return text;
}

static const char *copy_value(const char *options,
                              const char *name,
                              struct arena *arena)
{
    const char *value = options_request_find(options, name);

    return value != NULL ? arena_copy(arena, value, strcspn(value, "\n")) : "";
}

static bool is_flag_of_kernel(const char *option, size_t length)
{
    static const char *const flags[] = { "ro", "nosuid", "nodev", "noexec" };

    for (size_t i = 0; i < sizeof flags / sizeof *flags; i++) {
        if (length == strlen(flags[i]) &&
            memcmp(option, flags[i], length) == 0) {
            return true;
        }
    }
    return false;
}

static int check_options(const char *list,
                         const char *original,
                         struct errmsg *msg)
{
    while (*list == ',') {
        size_t length = strcspn(++list, ",");

        if (length > 0 && !is_flag_of_kernel(list, length)) {
            errmsg_set(msg,
                       "the directory is already mounted with %s, and a bind "
                       "mount of it cannot have the option '%.*s'",
                       original, (int)length, list);
            return -EINVAL;
        }
        list += length;
    }
    return 0;
}

/* systemd would create a missing directory. */
static int check_directory(const char *path, struct errmsg *msg)
{
    struct stat status;
    int rc = lstat(path, &status) != 0 ? -errno
             : S_ISDIR(status.st_mode) ? 0
                                       : -ENOTDIR;

    if (rc != 0) {
        errmsg_set(msg, "cannot bind %s: %s", path, err_text(rc));
    }
    return rc;
}

int setup_bind_consider(const struct mount_overlap *other,
                        const struct identity *identity,
                        struct setup_entry *entry,
                        struct arena *arena,
                        struct errmsg *msg)
{
    const char *options = read_options(other->path, arena);
    const char *what = arena_printf(arena, "%s%s", other->path, other->rest);
    int rc;

    if (copy_value(options, "snapshot", arena)[0] != '\0') {
        return 0;
    }
    if (options_request_is_set(options, "ro") ||
        !setup_identity_is_in(identity,
                              copy_value(options, "identity", arena))) {
        (void)fprintf(stderr,
                      "Warning: %s shows the same files, but may have other "
                      "rights, so this is no bind mount of it.\ncp or mv "
                      "between the two mounts can destroy a file.\n",
                      other->path);
        return 0;
    }
    if (!other->is_outer) {
        errmsg_set(msg,
                   "%s shows a part of this directory, and cp or mv between "
                   "two mounts can destroy a file: remove that mount, run this "
                   "command, and then set that one up again as a bind mount",
                   other->path);
        return -EEXIST;
    }
    rc = check_options(entry->options, other->path, msg);
    rc = rc != 0 ? rc : setup_units_check_text("directory", what, msg);
    rc = rc != 0 ? rc : check_directory(what, msg);
    if (rc == 0) {
        entry->what = what;
        entry->original = arena_strdup(arena, other->path);
    }
    return rc;
}
