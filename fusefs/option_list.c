#include "fusefs/option_list.h"

#include <errno.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/config.h"
#include "common/metrics_http.h"
#include "common/suggestion.h"
#include "proto/validate.h"
#include "proto/wire.h"

#define MINUTE_MS        60000
#define TIMEOUT_MIN_MS   1000
#define WRITEBACK_MIN_MS 100
#define WRITEBACK_MAX_MS 60000
#define CACHE_MIN        (32ull << 20)

/* ------------------------------------------------------------------ setters */

/* Set the field of an option. `value` is NULL when it was given without "=". */
typedef int option_setter(void *field, const char *value, struct errmsg *msg);

static int set_text(void *field, const char *value, struct errmsg *msg)
{
    char **text = field;
    char *copy = strdup(value);

    (void)msg;
    if (copy == NULL) {
        return -ENOMEM;
    }
    free(*text);
    *text = copy;
    return 0;
}

/* Store an absolute path, because the file is reopened after the daemon has
 * changed directory. */
static int set_path(void *field, const char *value, struct errmsg *msg)
{
    char *dir;
    char *path;
    int rc = -ENOMEM;

    if (value[0] == '/') {
        return set_text(field, value, msg);
    }
    dir = getcwd(NULL, 0);
    if (dir == NULL) {
        errmsg_set(msg, "cannot resolve the relative path '%s': %s", value,
                   err_text(errno));
        return -EINVAL;
    }
    if (asprintf(&path, "%s/%s", dir, value) >= 0) {
        rc = set_text(field, path, msg);
        free(path);
    }
    free(dir);
    return rc;
}

static int set_name(void *field, const char *value, struct errmsg *msg)
{
    const ProtobufCBinaryData name = wire_text(value);

    if (validate_name(&name, NULL) != 0) {
        errmsg_set(msg, "'%s' is not a valid name of a directory", value);
        return -EINVAL;
    }
    return set_text(field, value, msg);
}

static int set_duration(void *field, const char *value, struct errmsg *msg)
{
    int64_t *ms = field;

    if (config_parse_duration(value, ms) != 0) {
        errmsg_set(msg, "'%s' is not a time such as 30s or 500ms", value);
        return -EINVAL;
    }
    return 0;
}

static int set_timeout(void *field, const char *value, struct errmsg *msg)
{
    const int64_t *ms = field;
    int rc = set_duration(field, value, msg);

    if (rc == 0 && *ms < TIMEOUT_MIN_MS) {
        errmsg_set(msg, "'%s' is too short; the minimum is 1s", value);
        rc = -EINVAL;
    }
    return rc;
}

/* A bare number counts minutes, as in nfs(5). */
static int set_retry(void *field, const char *value, struct errmsg *msg)
{
    int64_t *ms = field;
    uint64_t minutes;

    if (config_is_word(value, "infinity")) {
        *ms = INT64_MAX;
    } else if (config_parse_uint(value, 0, CONFIG_DURATION_MS_MAX / MINUTE_MS,
                                 &minutes) == 0) {
        *ms = (int64_t)minutes * MINUTE_MS;
    } else if (value[strspn(value, "0123456789.")] == '\0' ||
               config_parse_duration(value, ms) != 0) {
        errmsg_set(msg,
                   "'%s' is not a number of minutes, a time such as 30s, or "
                   "'infinity'",
                   value);
        return -EINVAL;
    }
    return 0;
}

static int set_writeback_time(void *field,
                              const char *value,
                              struct errmsg *msg)
{
    const int64_t *ms = field;
    int rc = set_duration(field, value, msg);

    if (rc == 0 && (*ms < WRITEBACK_MIN_MS || *ms > WRITEBACK_MAX_MS)) {
        errmsg_set(msg, "'%s' is not between 100ms and 60s", value);
        rc = -EINVAL;
    }
    return rc;
}

/* An option whose value may be omitted. */
static int set_bool(void *field, const char *value, struct errmsg *msg)
{
    bool parsed = true;

    if (value != NULL && config_parse_bool(value, &parsed) != 0) {
        errmsg_set(msg, "'%s' is not a boolean; use yes or no", value);
        return -EINVAL;
    }
    *(bool *)field = parsed;
    return 0;
}

static int set_true(void *field, const char *value, struct errmsg *msg)
{
    (void)value;
    (void)msg;
    *(bool *)field = true;
    return 0;
}

static int set_false(void *field, const char *value, struct errmsg *msg)
{
    (void)value;
    (void)msg;
    *(bool *)field = false;
    return 0;
}

static int set_cache_size(void *field, const char *value, struct errmsg *msg)
{
    uint64_t *bytes = field;

    if (config_parse_size(value, bytes) != 0 || *bytes < CACHE_MIN) {
        errmsg_set(msg, "'%s' is not a size of at least 32M", value);
        return -EINVAL;
    }
    return 0;
}

static int set_log_level(void *field, const char *value, struct errmsg *msg)
{
    if (log_level_parse(value, field) != 0) {
        errmsg_set(msg,
                   "'%s' is not a log level; use error, warn, info or debug",
                   value);
        return -EINVAL;
    }
    return 0;
}

static int set_dir_placement(void *field, const char *value, struct errmsg *msg)
{
    enum option_dir_placement *placement = field;

    if (strcmp(value, "auto") == 0) {
        *placement = DIR_PLACEMENT_AUTO;
    } else if (strcmp(value, "spread") == 0) {
        *placement = DIR_PLACEMENT_SPREAD;
    } else {
        errmsg_set(msg, "'%s' is not a placement; use auto or spread", value);
        return -EINVAL;
    }
    return 0;
}

static int set_syncfs(void *field, const char *value, struct errmsg *msg)
{
    enum option_syncfs *syncfs = field;
    bool is_on = true;

    if (value != NULL && config_is_word(value, "auto")) {
        *syncfs = SYNCFS_AUTO;
    } else if (value == NULL || config_parse_bool(value, &is_on) == 0) {
        *syncfs = is_on ? SYNCFS_YES : SYNCFS_NO;
    } else {
        errmsg_set(msg, "'%s' is not valid; use yes, no or auto", value);
        return -EINVAL;
    }
    return 0;
}

static int set_metrics(void *field, const char *value, struct errmsg *msg)
{
    char **address = field;

    free(*address);
    return metrics_http_parse(value, address, msg);
}

int option_list_append(char **list, const char *text)
{
    const char *old = *list != NULL ? *list : "";
    char *longer;

    if (asprintf(&longer, "%s%s%s", old, *old != '\0' ? "," : "", text) < 0) {
        return -ENOMEM;
    }
    free(*list);
    *list = longer;
    return 0;
}

static int set_relatime(void *field, const char *value, struct errmsg *msg)
{
    (void)value;
    (void)msg;
    *(enum option_atime *)field = ATIME_RELATIVE;
    return 0;
}

static int set_strictatime(void *field, const char *value, struct errmsg *msg)
{
    (void)value;
    (void)msg;
    *(enum option_atime *)field = ATIME_STRICT;
    return 0;
}

/* FUSE leaves access times to the filesystem. The flag is passed to the kernel
 * only so that findmnt(8) shows it, and only for root, because newer versions
 * of fusermount3 reject it. */
static int set_noatime(void *field, const char *value, struct errmsg *msg)
{
    struct options *options = field;

    (void)value;
    (void)msg;
    options->atime = ATIME_NONE;
    return geteuid() == 0 ? option_list_append(&options->mount_flags, "noatime")
                          : 0;
}

/* -------------------------------------------------------------------- table */

enum option_form {
    FORM_FLAG,         /* "name" */
    FORM_VALUE,        /* "name=value" */
    FORM_EITHER,       /* both */
    FORM_IGNORE,       /* either, accepted for mount(8)'s sake */
    FORM_KERNEL_FLAG,  /* "name", handed to the kernel */
    FORM_KERNEL_VALUE, /* "name=value", handed to the kernel */
};

#define FIELD(name) offsetof(struct options, name)

static const struct option_spec {
    const char *name; /* a trailing '*' stands for anything */
    enum option_form form;
    option_setter *set; /* for the first three forms, as is `field` */
    size_t field;       /* offset in struct options */
} specs[] = {
    { "timeout", FORM_VALUE, set_timeout, FIELD(timeout_ms) },
    { "hard", FORM_EITHER, set_bool, FIELD(hard) },
    { "soft", FORM_FLAG, set_false, FIELD(hard) },
    { "retry", FORM_VALUE, set_retry, FIELD(retry_ms) },
    { "leases", FORM_EITHER, set_bool, FIELD(leases) },
    { "syncfs", FORM_EITHER, set_syncfs, FIELD(syncfs) },
    { "dir_placement", FORM_VALUE, set_dir_placement, FIELD(dir_placement) },
    { "identity", FORM_VALUE, set_path, FIELD(identity) },
    { "cache_size", FORM_VALUE, set_cache_size, FIELD(cache_size) },
    { "writeback_time", FORM_VALUE, set_writeback_time, FIELD(writeback_ms) },
    { "attr_timeout", FORM_VALUE, set_duration, FIELD(attr_ms) },
    { "entry_timeout", FORM_VALUE, set_duration, FIELD(entry_ms) },
    { "negative_timeout", FORM_VALUE, set_duration, FIELD(negative_ms) },
    { "legacy_inode_numbers", FORM_EITHER, set_bool,
      FIELD(legacy_inode_numbers) },
    { "snapshot", FORM_VALUE, set_name, FIELD(snapshot) },
    { "snapdir", FORM_VALUE, set_name, FIELD(snapdir) },
    { "log_level", FORM_VALUE, set_log_level, FIELD(log_level) },
    { "log_file", FORM_VALUE, set_text, FIELD(log_file) },
    { "pid_file", FORM_VALUE, set_text, FIELD(pid_file) },
    { "metrics", FORM_VALUE, set_metrics, FIELD(metrics) },
    { "conf", FORM_VALUE, set_text, FIELD(conf) },
    { "nonempty", FORM_FLAG, set_true, FIELD(nonempty) },
    { "respawn", FORM_FLAG, set_true, FIELD(respawn) },
    { "allow_other", FORM_FLAG, set_true, FIELD(allow_other) },
    { "remount", FORM_FLAG, set_true, FIELD(remount) },
    { "ro", FORM_FLAG, set_true, FIELD(read_only) },
    { "rw", FORM_FLAG, set_false, FIELD(read_only) },
    { "sync", FORM_FLAG, set_true, FIELD(sync_data) },
    { "async", FORM_FLAG, set_false, FIELD(sync_data) },
    { "dirsync", FORM_FLAG, set_false, FIELD(leases) },
    { "noatime", FORM_FLAG, set_noatime, 0 }, /* of several fields */
    { "atime", FORM_FLAG, set_relatime, FIELD(atime) },
    { "relatime", FORM_FLAG, set_relatime, FIELD(atime) },
    { "norelatime", FORM_FLAG, set_relatime, FIELD(atime) },
    { "strictatime", FORM_FLAG, set_strictatime, FIELD(atime) },
    { "nostrictatime", FORM_FLAG, set_relatime, FIELD(atime) },
    { "diratime", FORM_FLAG, set_false, FIELD(nodiratime) },
    { "nodiratime", FORM_FLAG, set_true, FIELD(nodiratime) },
    { "suid", FORM_KERNEL_FLAG, NULL, 0 },
    { "nosuid", FORM_KERNEL_FLAG, NULL, 0 },
    { "dev", FORM_KERNEL_FLAG, NULL, 0 },
    { "nodev", FORM_KERNEL_FLAG, NULL, 0 },
    { "exec", FORM_KERNEL_FLAG, NULL, 0 },
    { "noexec", FORM_KERNEL_FLAG, NULL, 0 },
    { "auto_unmount", FORM_KERNEL_FLAG, NULL, 0 },
    { "context", FORM_KERNEL_VALUE, NULL, 0 },
    { "fscontext", FORM_KERNEL_VALUE, NULL, 0 },
    { "defcontext", FORM_KERNEL_VALUE, NULL, 0 },
    { "rootcontext", FORM_KERNEL_VALUE, NULL, 0 },
    /* Fixed here, or meaningless for a network filesystem. */
    { "default_permissions", FORM_IGNORE, NULL, 0 },
    { "fsname", FORM_IGNORE, NULL, 0 },
    { "subtype", FORM_IGNORE, NULL, 0 },
    { "max_read", FORM_IGNORE, NULL, 0 },
    { "user_id", FORM_IGNORE, NULL, 0 },
    { "group_id", FORM_IGNORE, NULL, 0 },
    { "defaults", FORM_IGNORE, NULL, 0 },
    { "_netdev", FORM_IGNORE, NULL, 0 },
    { "nofail", FORM_IGNORE, NULL, 0 },
    { "auto", FORM_IGNORE, NULL, 0 },
    { "noauto", FORM_IGNORE, NULL, 0 },
    { "user", FORM_IGNORE, NULL, 0 },
    { "nouser", FORM_IGNORE, NULL, 0 },
    { "users", FORM_IGNORE, NULL, 0 },
    { "nousers", FORM_IGNORE, NULL, 0 },
    { "owner", FORM_IGNORE, NULL, 0 },
    { "noowner", FORM_IGNORE, NULL, 0 },
    { "group", FORM_IGNORE, NULL, 0 },
    { "nogroup", FORM_IGNORE, NULL, 0 },
    { "comment", FORM_IGNORE, NULL, 0 },
    { "x-*", FORM_IGNORE, NULL, 0 },
    { "X-*", FORM_IGNORE, NULL, 0 },
    { "lazytime", FORM_IGNORE, NULL, 0 },
    { "nolazytime", FORM_IGNORE, NULL, 0 },
    { "mand", FORM_IGNORE, NULL, 0 },
    { "nomand", FORM_IGNORE, NULL, 0 },
    { "iversion", FORM_IGNORE, NULL, 0 },
    { "noiversion", FORM_IGNORE, NULL, 0 },
    { "silent", FORM_IGNORE, NULL, 0 },
    { "loud", FORM_IGNORE, NULL, 0 },
};

static bool spec_matches(const struct option_spec *spec, const char *name)
{
    size_t n = strlen(spec->name);

    return spec->name[n - 1] == '*' ? strncmp(spec->name, name, n - 1) == 0
                                    : config_is_same_key(spec->name, name);
}

static const struct option_spec *find_spec(const char *name)
{
    for (size_t i = 0; i < sizeof specs / sizeof *specs; i++) {
        if (spec_matches(&specs[i], name)) {
            return &specs[i];
        }
    }
    return NULL;
}

static int refuse_unknown(const char *name, struct errmsg *msg)
{
    struct suggestion near = { .word = name };

    for (size_t i = 0; i < sizeof specs / sizeof *specs; i++) {
        if (specs[i].form != FORM_IGNORE) {
            suggestion_offer(&near, specs[i].name);
        }
    }
    errmsg_set(msg, "unknown mount option '%s'%s", name, near.text);
    return -EINVAL;
}

static int check_form(const struct option_spec *spec,
                      const char *value,
                      struct errmsg *msg)
{
    bool wants = spec->form == FORM_VALUE || spec->form == FORM_KERNEL_VALUE;
    bool refuses = spec->form == FORM_FLAG || spec->form == FORM_KERNEL_FLAG;

    if (wants && (value == NULL || *value == '\0')) {
        errmsg_set(msg, "mount option '%s' needs a value: %s=...", spec->name,
                   spec->name);
        return -EINVAL;
    }
    if (refuses && value != NULL) {
        errmsg_set(msg, "mount option '%s' takes no value", spec->name);
        return -EINVAL;
    }
    return 0;
}

int option_set(struct options *options,
               const char *name,
               const char *value,
               struct errmsg *msg)
{
    const struct option_spec *spec = find_spec(name);

    if (spec == NULL || spec->set == NULL) {
        return refuse_unknown(name, msg);
    }
    return spec->set((char *)options + spec->field, value, msg);
}

/* The kernel needs the exact name, and interprets quotes itself. */
static int pass_to_kernel(struct options *options,
                          const struct option_spec *spec,
                          const char *value)
{
    char *text;
    int rc;

    if (asprintf(&text, "%s%s%s", spec->name, value != NULL ? "=" : "",
                 value != NULL ? value : "") < 0) {
        return -ENOMEM;
    }
    rc = option_list_append(&options->mount_flags, text);
    free(text);
    return rc;
}

/* Remove the double quotes that protect the commas of a value. */
static char *unquote(char *value)
{
    size_t length = value != NULL ? strlen(value) : 0;

    if (length < 3 || value[0] != '"' || value[length - 1] != '"') {
        return value;
    }
    value[length - 1] = '\0';
    return value + 1;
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
    const struct option_spec *spec = find_spec(name);
    struct errmsg why = { "" };
    int rc;

    if (only != NULL && !config_is_same_key(name, only)) {
        return 0;
    }
    if (*name == '\0' && value == NULL) {
        return 0; /* nothing between two commas */
    }
    if (spec == NULL) {
        return options->sloppy ? 0 : refuse_unknown(name, msg);
    }
    rc = check_form(spec, value, msg);
    if (rc != 0) {
        return rc;
    }
    if (spec->set == NULL) {
        return spec->form == FORM_IGNORE ? 0
                                         : pass_to_kernel(options, spec, value);
    }
    rc = spec->set((char *)options + spec->field, unquote(value), &why);
    if (rc != 0 && why.text[0] != '\0') {
        errmsg_set(msg, "mount option %s: %s", spec->name, why.text);
    }
    return rc;
}

/* End of the option at `text`: a comma outside of double quotes, or the end. */
static size_t option_length(const char *text)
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
        size_t n = option_length(list);
        char *text = strndup(list, n);
        int rc =
            text != NULL ? apply_option(options, text, only, msg) : -ENOMEM;

        free(text);
        if (rc != 0) {
            return rc;
        }
        list += n;
        list += *list == ',' ? 1 : 0;
    }
    return 0;
}
