#include "fusefs/options/changes.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/setting.h"
#include "common/text/match.h"
#include "fusefs/options/option_list.h"

bool changes_are_possible(const char *name)
{
    static const char *const names[] = {
        "timeout",
        "hard",
        "soft",
        "leases",
        "dirsync",
        "dir_placement",
        "cache_size",
        "writeback_time",
        "attr_timeout",
        "entry_timeout",
        "negative_timeout",
        "snapdir",
        "metrics",
        "express",
        "delay_suspend",
        "log_level",
        "log_file",
        "atime",
        "noatime",
        "norelatime",
        "strictatime",
        "nostrictatime",
        "diratime",
        "nodiratime",
        nullptr,
    };

    return text_is_among(name, names);
}

/* The command that has described the value has checked it. */
static int store(struct options *options,
                 const struct setting *setting,
                 const char *value)
{
    const struct setting_input input = { .setting = setting,
                                         .text = value,
                                         .target = options };
    uint64_t number;

    if (setting->is_text) {
        (void)setting_reset_text(&input);
        return *value != '\0' ? setting_set_text(&input) : 0;
    }
    if (config_parse_uint(value, 0, UINT64_MAX, &number) != 0) {
        return -EINVAL;
    }
    setting_store(options, setting->member, number);
    return 0;
}

int changes_apply(struct options *options,
                  const char *changes,
                  struct errmsg *msg)
{
    struct arena arena = { 0 };
    char *rest;
    int rc = 0;

    if (*changes == '\0') {
        return 0;
    }
    rest = arena_strdup(&arena, changes);
    while (rc == 0 && rest != nullptr && *rest != '\0') {
        char *value = strsep(&rest, "\n");
        const char *name = strsep(&value, "=");

        rc = value != nullptr && changes_are_possible(name)
                 ? store(options, option_list_find(name, nullptr), value)
                 : -EINVAL;
    }
    arena_close(&arena);
    free(options->description);
    options->description = option_list_describe(options);
    rc = rc == 0 && options->description == nullptr ? -ENOMEM : rc;
    if (rc != 0) {
        errmsg_set(msg, "cannot apply the options of a remount: %s",
                   err_text(rc));
    }
    return rc;
}

/* Only a memfd has seals. Reading another file might wait for this mount. */
const char *changes_read(pid_t thread, int fd, struct arena *arena)
{
    char *text = arena_alloc(arena, XATTR_SIZE_MAX + 1);
    struct stat theirs;
    struct stat own;
    ssize_t n = -1;
    int copy;

    if (stat(arena_printf(arena, "/proc/%d/ns/mnt", thread), &theirs) != 0 ||
        stat("/proc/self/ns/mnt", &own) != 0 || theirs.st_ino != own.st_ino) {
        return nullptr;
    }
    copy = open(arena_printf(arena, "/proc/%d/fd/%d", thread, fd),
                O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (copy < 0) {
        return nullptr;
    }
    if (fcntl(copy, F_GET_SEALS) >= 0) {
        n = read(copy, text, XATTR_SIZE_MAX);
    }
    (void)close(copy);
    text[n > 0 ? n : 0] = '\0';
    return n > 0 ? text : nullptr;
}
