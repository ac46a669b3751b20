#include "fusefs/options/option_list.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cluster/validate/validate.h"
#include "common/config/setting.h"
#include "common/suggestion.h"
#include "proto/wire.h"

#include "client/api/mount_source.h"

constexpr int MINUTE_MS = 60000;

int option_list_append(char **list, const char *text)
{
    const char *old = *list != nullptr ? *list : "";
    char *longer;

    if (asprintf(&longer, "%s%s%s", old, *old != '\0' ? "," : "", text) < 0) {
        return -ENOMEM;
    }
    free(*list);
    *list = longer;
    return 0;
}

/* ------------------------------------------------------------------- values */

static int set_path(const struct setting_input *input)
{
    const struct options *options = input->target;

    return input->text[0] != '/' && options->directory != nullptr
               ? setting_set_below(input, options->directory)
               : setting_set_text(input);
}

/* Store an absolute path, because the file is reopened after the daemon has
 * changed directory. */
static int set_identity(const struct setting_input *input)
{
    struct options *options = input->target;
    char *dir;
    int rc;

    options->refuses_identity = strcmp(input->text, "none") == 0;
    if (options->refuses_identity) {
        (void)setting_reset_text(input);
        return 0;
    }
    if (input->text[0] == '/' || options->directory != nullptr) {
        return set_path(input);
    }
    dir = getcwd(nullptr, 0);
    if (dir == nullptr) {
        errmsg_set(input->msg, "cannot resolve the relative path '%s': %s",
                   input->text, err_text(errno));
        return -EINVAL;
    }
    rc = setting_set_below(input, dir);
    free(dir);
    return rc;
}

static int set_name(const struct setting_input *input)
{
    const ProtobufCBinaryData name = wire_text(input->text);

    return validate_name(&name, nullptr) == 0
               ? setting_set_text(input)
               : setting_refuse(input, "a valid name of a directory");
}

static int set_snapdir(const struct setting_input *input)
{
    (void)setting_reset_text(input);
    return strcmp(input->text, "none") == 0 ? 0 : set_name(input);
}

/* A bare number counts minutes, as in nfs(5). */
static int set_retry(const struct setting_input *input)
{
    struct options *options = input->target;
    const char *text = input->text;
    uint64_t minutes;

    if (config_is_word(text, "infinity")) {
        options->retry_ms = INT64_MAX;
    } else if (config_parse_uint(text, 0, CONFIG_DURATION_MS_MAX / MINUTE_MS,
                                 &minutes) == 0) {
        options->retry_ms = (int64_t)minutes * MINUTE_MS;
    } else if (text[strspn(text, "0123456789.")] == '\0' ||
               config_parse_duration(text, &options->retry_ms) != 0) {
        return setting_refuse(
            input, "a number of minutes, a time such as 30s, or 'infinity'");
    }
    return 0;
}

static int set_hard(const struct setting_input *input)
{
    struct options *options = input->target;

    options->names_hard = true;
    return setting_set_number(input);
}

/* A limit on the time of calls selects a soft mount, unless `hard` is given. */
static int set_timeout(const struct setting_input *input)
{
    struct options *options = input->target;

    options->client.hard = options->client.hard && options->names_hard;
    return setting_set_number(input);
}

static int parse_placement(const char *text, uint64_t *ret_value)
{
    bool is_auto = strcmp(text, "auto") == 0;

    *ret_value = is_auto ? DIR_PLACEMENT_AUTO : DIR_PLACEMENT_SPREAD;
    return is_auto || strcmp(text, "spread") == 0 ? 0 : -EINVAL;
}

static const struct setting_type placement = {
    .syntax = "auto|spread",
    .noun = "placement",
    .hint = "; use auto or spread",
    .parse = parse_placement,
};

static int parse_mode(const char *text, uint64_t *ret_value)
{
    bool is_on;

    if (config_parse_bool(text, &is_on) == 0) {
        *ret_value = is_on ? OPTION_YES : OPTION_NO;
        return 0;
    }
    *ret_value = OPTION_AUTO;
    return config_is_word(text, "auto") ? 0 : -EINVAL;
}

static int parse_size_or_auto(const char *text, uint64_t *ret_value)
{
    *ret_value = 0;
    if (config_is_word(text, "auto")) {
        return 0;
    }
    return config_parse_size(text, ret_value) == 0 && *ret_value > 0 ? 0
                                                                     : -EINVAL;
}

static struct config_text print_size(uint64_t value)
{
    return setting_size.print(value);
}

static const struct setting_type size_or_auto = {
    .syntax = "SIZE",
    .noun = "size",
    .hint = ", or 'auto'",
    .parse = parse_size_or_auto,
    .print = print_size,
    .max = UINT64_MAX,
    .off = "auto",
};

static const struct setting_type yes_no_auto = {
    .syntax = "yes|no|auto",
    .noun = "mode",
    .hint = "; use yes, no or auto",
    .parse = parse_mode,
    .is_flag = true,
};

/* The kernel needs the exact name, and interprets quotes itself. */
static int pass_to_kernel(const struct setting_input *input)
{
    struct options *options = input->target;
    const char *value = input->text;
    char *text;
    int rc;

    if (asprintf(&text, "%s%s%s", input->setting->name,
                 value != nullptr ? "=" : "",
                 value != nullptr ? value : "") < 0) {
        return -ENOMEM;
    }
    rc = option_list_append(&options->mount_flags, text);
    free(text);
    return rc;
}

/* FUSE leaves access times to the filesystem. The flag is passed to the kernel
 * only so that findmnt(8) shows it, and only for root, because newer versions
 * of fusermount3 reject it. */
static int set_noatime(const struct setting_input *input)
{
    struct options *options = input->target;

    options->client.atime = ATIME_NONE;
    return geteuid() == 0 ? pass_to_kernel(input) : 0;
}

static int refuse_owner(const struct setting_input *input)
{
    errmsg_set(
        input->msg,
        "files have their own owners. To give all of a client's files "
        "to one user, see 'gabion client add --squash'; to show other "
        "owners, make an ID-mapped bind mount of a mount with the option "
        "allow_idmap");
    return -EINVAL;
}

/* ------------------------------------------------------------------- tables */

/* clang-format off */
#define SETTING_TARGET struct options
static const struct setting conf_rows[] = {
    SETTING_TEXT("identity", client.identity, set_identity, "FILE", nullptr,
        "client key and certificate, from 'gabion client add'; by default "
        "/etc/gabion/" MOUNT_SOURCE_IDENTITY " if it is readable and a node "
        "is not on loopback. With 'none', only nodes on loopback that do "
        "not use TLS can be reached"),
    { "timeout", set_timeout, "30s",
      "fail a call if the cluster is unreachable for this long; giving it "
      "without 'hard' selects a soft mount",
      SETTING_INTEGER(SETTING_TARGET, client.timeout_ms, SETTING_TIME_MAX),
      .type = &setting_time, .min = 1000, .max = SETTING_TIME_MAX },
    { "hard", set_hard, "yes",
      "retry calls without a time limit; giving it also makes the mount "
      "command wait",
      SETTING_INTEGER(SETTING_TARGET, client.hard, 1),
      .type = &setting_bool, .max = UINT64_MAX },
    SETTING_OTHER("retry", set_retry, "TIME", "0",
        "retry mounting while the cluster is unreachable: minutes, a time such "
        "as 30s, or 'infinity'"),
    SETTING_CHOICE("leases", client.leases, setting_bool, "yes",
        "apply changes locally in directories and files that no other mount "
        "uses; they are durable after a second, or by fsync"),
    SETTING_CHOICE("syncfs", syncfs, yes_no_auto, "auto",
        "whether 'sync -f' saves this mount; with 'yes' it also reports errors, "
        "as fuseblk.gabion if need be, which takes root and Linux 6.18"),
    SETTING_CHOICE("allow_idmap", allow_idmap, yes_no_auto, "no",
        "allow ID-mapped bind mounts for containers, from Linux 6.12 on: "
        "'auto' if root mounts outside a container and not on an NFS server"),
    SETTING_CHOICE("dir_placement", client.dir_placement, placement, "auto",
        "shard of a new directory: its parent's unless that is much larger or "
        "busier than the others; 'spread' always spreads the top three levels"),
    SETTING_NUMBER("cache_size", client.cache_size, size_or_auto,
        CLIENT_CACHE_SIZE_MIN, UINT64_MAX, "auto",
        "memory for file data; 'auto' is 256M to 1G, by the machine's memory"),
    SETTING_NUMBER("writeback_time", client.writeback_ms, setting_time,
        100, MINUTE_MS, "1s",
        "maximum age of dirty data before writeback"),
    SETTING_NUMBER("attr_timeout", client.attr_ms, setting_time,
        0, SETTING_TIME_MAX, "1s",
        "kernel cache timeout for attributes"),
    SETTING_NUMBER("entry_timeout", client.entry_ms, setting_time,
        0, SETTING_TIME_MAX, "0",
        "kernel cache timeout for names, ignoring changes by other mounts"),
    SETTING_NUMBER("negative_timeout", client.negative_ms, setting_time,
        0, SETTING_TIME_MAX, "0",
        "like entry_timeout, for failed lookups"),
    SETTING_CHOICE("legacy_inode_numbers", client.legacy_inode_numbers,
        setting_bool, "no",
        "report the stored 63-bit inode numbers, not numbers below 2^53"),
    SETTING_TEXT("snapdir", client.snapdir, set_snapdir, "NAME", ".snapshots",
        "name of the hidden directory that leads to the snapshots of each "
        "directory, or 'none'"),
    SETTING_TEXT("metrics", metrics, setting_set_metrics, "ADDRESS:PORT", "no",
        "serve Prometheus metrics"),
    SETTING_CHOICE("express", express, setting_bool, "yes",
        "open faster connections beside those of gRPC"),
    SETTING_CHOICE("delay_suspend", delay_suspend, setting_bool, "yes",
        "before the machine sleeps, stop the programs that use a mount by root "
        "with ptrace(2); with 'no' they can make a suspend fail"),
    SETTING_CHOICE("log_level", log_level, setting_log_level, "info",
        "error, warn, info or debug"),
    SETTING_TEXT("log_file", log_file, set_path, "FILE", nullptr,
        "log to FILE instead of syslog"),
};

#define KERNEL(key, form) SETTING_OTHER(key, pass_to_kernel, form, nullptr, nullptr)

static const struct setting mount_rows[] = {
    SETTING_TEXT("pid_file", pid_file, set_path, "FILE", nullptr,
        "write the process id to FILE"),
    SETTING_TEXT("conf", conf, set_path, "FILE", nullptr,
        "read default options from FILE instead of " OPTIONS_DEFAULT_CONF),
    SETTING_TEXT("snapshot", client.snapshot, set_name, "NAME", nullptr,
        "mount SUBDIR as it is in this snapshot, read-only"),
    SETTING_WORD("nosharecache", nosharecache, true,
        "use a client of its own, even if another mount of this machine shows "
        "the same files"),
    SETTING_WORD("auto_unmount", auto_unmount, true,
        "remove the mount if its client dies and no other takes over"),
    SETTING_WORD("btime", btime, true,
        "report birth times to statx(2), which slows the tree walks of "
        "programs that ask for them; from Linux 6.6 on"),
    SETTING_WORD("inotify", inotify, true,
        "raise inotify events also for the changes of other mounts and of S3"),
    SETTING_CHOICE("stable_device", stable_device, setting_bool, "no",
        "keep the same device number at every mount, as nfs-ganesha and "
        "incremental backups need; only for root"),
    SETTING_WORD("sync", client.sync_data, true,
        "make every write and namespace change durable before it returns"),
    SETTING_WORD("dirsync", client.leases, false,
        "make every namespace change durable before it returns; same as "
        "leases=no"),
    SETTING_WORD("nonempty", nonempty, true,
        "do not warn if the mount point is not empty"),

    /* These have their usual meaning. */
    SETTING_WORD("soft", client.hard, false, nullptr),
    SETTING_WORD("allow_other", allow_other, true, nullptr),
    SETTING_WORD("remount", remount, true, nullptr),
    SETTING_WORD("nosymfollow", nosymfollow, true, nullptr),
    SETTING_WORD("symfollow", nosymfollow, false, nullptr),
    SETTING_OTHER("uid", refuse_owner, "ID", nullptr, nullptr),
    SETTING_OTHER("gid", refuse_owner, "ID", nullptr, nullptr),
    SETTING_WORD("ro", client.read_only, true, nullptr),
    SETTING_WORD("rw", client.read_only, false, nullptr),
    SETTING_WORD("async", client.sync_data, false, nullptr),
    { "noatime", set_noatime, nullptr, nullptr,
      SETTING_INTEGER(SETTING_TARGET, client.atime, ATIME_NONE), .min = 0 },
    SETTING_WORD("atime", client.atime, ATIME_RELATIVE, nullptr),
    SETTING_WORD("relatime", client.atime, ATIME_RELATIVE, nullptr),
    SETTING_WORD("norelatime", client.atime, ATIME_RELATIVE, nullptr),
    SETTING_WORD("strictatime", client.atime, ATIME_STRICT, nullptr),
    SETTING_WORD("nostrictatime", client.atime, ATIME_RELATIVE, nullptr),
    SETTING_WORD("diratime", client.nodiratime, false, nullptr),
    SETTING_WORD("nodiratime", client.nodiratime, true, nullptr),
    KERNEL("suid", nullptr), KERNEL("nosuid", nullptr),
    KERNEL("dev", nullptr), KERNEL("nodev", nullptr),
    KERNEL("exec", nullptr), KERNEL("noexec", nullptr),
    KERNEL("context", "LABEL"), KERNEL("fscontext", "LABEL"),
    KERNEL("defcontext", "LABEL"), KERNEL("rootcontext", "LABEL"),
};

/* Accepted for mount(8)'s sake, like "x-*": fixed here, or meaningless for a
 * network filesystem. Every mount now has what `respawn` used to select. */
static const char *const ignored[] = {
    "default_permissions", "fsname", "subtype", "max_read", "user_id",
    "group_id", "defaults", "_netdev", "nofail", "auto", "noauto", "user",
    "nouser", "users", "nousers", "owner", "noowner", "group", "nogroup",
    "comment", "lazytime", "nolazytime", "mand", "nomand", "iversion",
    "noiversion", "silent", "loud", "blksize", "respawn", "bg", "fg", "fail",
    "helper", "uhelper", "nodirsync", "nosync", "shared", "rshared", "slave",
    "rslave", "private", "rprivate", "unbindable", "runbindable",
};
/* clang-format on */

const struct setting_table option_list_conf =
    SETTING_TABLE("client", SETTING_STYLE_MOUNT, conf_rows);
const struct setting_table option_list_mount =
    SETTING_TABLE(nullptr, SETTING_STYLE_MOUNT, mount_rows);

/* -------------------------------------------------------------------- lists */

static bool is_ignored(const char *name)
{
    for (size_t i = 0; i < sizeof ignored / sizeof *ignored; i++) {
        if (config_is_same_key(ignored[i], name)) {
            return true;
        }
    }
    return strncasecmp(name, "x-", 2) == 0;
}

/* Remove the double quotes that protect the commas of a value. */
static char *unquote(char *value)
{
    size_t length = value != nullptr ? strlen(value) : 0;

    if (length < 3 || value[0] != '"' || value[length - 1] != '"') {
        return value;
    }
    value[length - 1] = '\0';
    return value + 1;
}

/* `value` is NULL for an option without "=", and is modified. */
static int set_option(struct options *options,
                      const struct setting *setting,
                      char *value,
                      struct errmsg *msg)
{
    const char *text = setting->set == pass_to_kernel ? value : unquote(value);
    bool takes_value = setting_syntax(setting) != nullptr;
    struct errmsg why = { "" };
    int rc;

    if (setting_is_flag(setting)) {
        text = text != nullptr ? text : "yes";
    } else if (takes_value && (text == nullptr || *text == '\0')) {
        errmsg_set(msg, "mount option '%s' needs a value: %s=...",
                   setting->name, setting->name);
        return -EINVAL;
    } else if (!takes_value && text != nullptr) {
        errmsg_set(msg, "mount option '%s' takes no value", setting->name);
        return -EINVAL;
    }
    rc = setting_set(setting, SETTING_STYLE_MOUNT, options, text, &why);
    if (rc != 0 && why.text[0] != '\0') {
        errmsg_set(msg, "mount option %s: %s", setting->name, why.text);
    }
    return rc;
}

const struct setting *option_list_find(const char *name,
                                       struct suggestion *near)
{
    const struct setting *setting = setting_find(&option_list_conf, name, near);

    return setting != nullptr ? setting
                              : setting_find(&option_list_mount, name, near);
}

/* Apply "name" or "name=value", unless `only` is another name. `text` is
 * modified. */
static int apply_option(struct options *options,
                        char *text,
                        const char *only,
                        struct errmsg *msg)
{
    char *value = text;
    const char *name = config_trim_in_place(strsep(&value, "="));
    struct suggestion near = { .word = name };
    const struct setting *setting;

    if (only != nullptr && !config_is_same_key(name, only)) {
        return 0;
    }
    if (*name == '\0' && value == nullptr) {
        return 0; /* nothing between two commas */
    }
    setting = option_list_find(name, &near);
    if (setting != nullptr) {
        return set_option(options, setting, value, msg);
    }
    if (options->sloppy || is_ignored(name)) {
        return 0;
    }
    errmsg_set(msg, "unknown mount option '%s'%s", name, near.text);
    return -EINVAL;
}

size_t option_list_first_length(const char *text)
{
    bool quoted = false;
    size_t n = 0;

    for (; text[n] != '\0' && (quoted || text[n] != ','); n++) {
        if (text[n] == '"') {
            quoted = !quoted;
        }
    }
    return n;
}

int option_list_apply(struct options *options,
                      const char *list,
                      const char *only,
                      struct errmsg *msg)
{
    while (*list != '\0') {
        size_t n = option_list_first_length(list);
        char *text = strndup(list, n);
        int rc =
            text != nullptr ? apply_option(options, text, only, msg) : -ENOMEM;

        free(text);
        if (rc != 0) {
            return rc;
        }
        list += n;
        list += *list == ',' ? 1 : 0;
    }
    return 0;
}

int option_list_visit(const char *list,
                      option_list_visitor *visit,
                      const void *context,
                      struct errmsg *msg)
{
    int rc = 0;

    while (*list != '\0') {
        char *name = strndup(list, strcspn(list, "=,"));
        const struct setting *setting;
        int result;

        if (name == nullptr) {
            return -ENOMEM;
        }
        setting = option_list_find(config_trim_in_place(name), nullptr);
        free(name);
        result = setting != nullptr ? visit(context, setting, msg) : 0;
        rc = result != 0 ? result : rc;
        list += option_list_first_length(list);
        list += *list == ',' ? 1 : 0;
    }
    return rc;
}

/* -------------------------------------------------------------- description */

static void describe_table(const struct setting_table *table,
                           const struct options *options,
                           FILE *file)
{
    for (size_t i = 0; i < table->n_rows; i++) {
        const struct setting *setting = setting_at(table, i);
        const char *text;

        if (setting->is_text) {
            memcpy(&text, (const char *)options + setting->member.offset,
                   sizeof text);
            (void)fprintf(file, "%s=%s\n", setting->name,
                          text != nullptr ? text : "");
        } else if (setting->member.size > 0) {
            (void)fprintf(file, "%s=%" PRIu64 "\n", setting->name,
                          setting_load(options, setting->member));
        }
    }
}

char *option_list_describe(const struct options *options)
{
    char *text = nullptr;
    size_t size;
    FILE *file = open_memstream(&text, &size);

    if (file == nullptr) {
        return nullptr;
    }
    describe_table(&option_list_conf, options, file);
    describe_table(&option_list_mount, options, file);
    if (fclose(file) != 0) {
        free(text);
        return nullptr;
    }
    return text;
}
