#include "fusefs/options/options.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/command_line.h"
#include "common/config/setting.h"
#include "fusefs/options/option_list.h"

#include "client/api/mount_source.h"

/* The short options, and those that only mount(8) passes to its helpers. */
#define LETTERS        "dfho:rVw"
#define HELPER_LETTERS "nN:st:v"

/* ------------------------------------------------------------- client.conf */

const char *options_conf_path(const struct options *options)
{
    return options->conf != nullptr ? options->conf : OPTIONS_DEFAULT_CONF;
}

static int read_conf(struct options *options,
                     const char *copy,
                     struct errmsg *msg)
{
    const char *path = copy != nullptr ? copy : options_conf_path(options);
    const struct config_format format = { .tables = { &option_list_conf } };
    int rc = config_read(path, &format, options, msg);

    if (rc == -ENOENT && options->conf == nullptr) {
        return 0;
    }
    return rc;
}

/* ----------------------------------------------------------------- defaults */

static bool lacks_identity(const struct options *options)
{
    return options->client.identity == nullptr && !options->refuses_identity;
}

/* A renewal replaces the file, which must not happen to a link to it. */
char *options_find_default_identity(const struct options *options)
{
    const char *dir = getenv("GABION_CONFIG_DIR"); /* NOLINT: one thread */
    char path[PATH_MAX];

    (void)snprintf(path, sizeof path, "%s/" MOUNT_SOURCE_IDENTITY,
                   dir != nullptr && *dir != '\0' ? dir : "/etc/gabion");
    return lacks_identity(options) &&
                   !mount_source_is_loopback(options->seeds,
                                             options->n_seeds) &&
                   access(path, R_OK) == 0
               ? realpath(path, nullptr)
               : nullptr;
}

int options_set_default_identity(struct options *options, const char *path)
{
    if (!lacks_identity(options)) {
        return 0;
    }
    options->client.identity = strdup(path);
    free(options->description);
    options->description = option_list_describe(options);
    return options->client.identity != nullptr &&
                   options->description != nullptr
               ? 0
               : -ENOMEM;
}

/* The cover of a unit sets the variable (fusefs/unit/cover.h). */
static int apply_environment(struct options *options, struct errmsg *msg)
{
    const char *list = getenv("GABION_MOUNT_DEFAULTS"); /* NOLINT: one thread */
    struct errmsg why = { "" };
    int rc =
        list != nullptr ? option_list_apply(options, list, nullptr, &why) : 0;

    if (rc != 0) {
        errmsg_set(msg, "in GABION_MOUNT_DEFAULTS: %s", why.text);
    }
    return rc;
}

/* ------------------------------------------------------------- command line */

/* The command line, before the mount options are interpreted. */
struct arguments {
    const char *positional[2]; /* borrowed from argv */
    size_t n_positional;
    char *list;            /* owned: all -o, joined by commas */
    bool is_mount_helper;  /* called by mount(8) */
    const char *conf_copy; /* borrowed: see options_parse_in() */
};

static int add_positional(struct arguments *arguments,
                          const char *text,
                          struct errmsg *msg)
{
    if (arguments->n_positional == 2) {
        errmsg_set(msg, "unexpected argument '%s' after SOURCE and MOUNTPOINT",
                   text);
        return -EINVAL;
    }
    arguments->positional[arguments->n_positional++] = text;
    return 0;
}

/* `key` and `value` are from command_line_next(). */
static int apply_argument(struct options *options,
                          struct arguments *arguments,
                          int key,
                          const char *value,
                          struct errmsg *msg)
{
    switch (key) {
    case COMMAND_LINE_OPERAND:
        return add_positional(arguments, value, msg);
    case 'o':
        return option_list_append(&arguments->list, value);
    case 'r':
        return option_list_append(&arguments->list, "ro");
    case 'w':
        return option_list_append(&arguments->list, "rw");
    case 'd':
        options->foreground = true;
        return option_list_append(&arguments->list, "log_level=debug");
    case 'f':
        options->fake = arguments->is_mount_helper;
        options->foreground |= !arguments->is_mount_helper;
        return 0;
    case 's':
        options->sloppy = true;
        return 0;
    case 'h':
        options->wants_help = true;
        return 0;
    case 'V':
        options->wants_version = true;
        return 0;
    default: /* mount(8)'s -n, -v, -t TYPE and -N NAMESPACE */
        return 0;
    }
}

static int parse_arguments(struct options *options,
                           struct arguments *arguments,
                           int argc,
                           char *const *argv,
                           struct errmsg *msg)
{
    static const struct option long_options[] = {
        { "foreground", no_argument, nullptr, 'f' },
        { "debug", no_argument, nullptr, 'd' },
        { "help", no_argument, nullptr, 'h' },
        { "version", no_argument, nullptr, 'V' },
        { 0 },
    };
    struct command_line line;
    int key;

    arguments->is_mount_helper =
        /* NOLINTNEXTLINE(concurrency-mt-unsafe): the GNU version is safe */
        argc > 0 && strncmp(basename(argv[0]), "mount.", 6) == 0;
    command_line_init(&line, argc, argv,
                      arguments->is_mount_helper ? LETTERS HELPER_LETTERS
                                                 : LETTERS,
                      long_options);
    while ((key = command_line_next(&line, msg)) > 0) {
        int rc = apply_argument(options, arguments, key, line.value, msg);

        if (rc != 0) {
            return rc;
        }
    }
    return key;
}

/* For a remount, mount(8) passes the source that the kernel shows. That of a
 * fuseblk filesystem has no slash at its end (fusefs/system/fuseblk.h). */
static char *copy_source(const struct arguments *arguments)
{
    const char *given = arguments->positional[0];
    const char *colon = strrchr(given, ':');
    bool is_cut = colon != nullptr && colon[1] == '\0' &&
                  strchr(given, '/') == nullptr && arguments->list != nullptr &&
                  strstr(arguments->list, "remount") != nullptr;
    char *source;

    return asprintf(&source, "%s%s", given, is_cut ? "/" : "") >= 0 ? source
                                                                    : nullptr;
}

static int take_positional(struct options *options,
                           const struct arguments *arguments,
                           struct errmsg *msg)
{
    if (arguments->n_positional < 2) {
        errmsg_set(msg, "%s is missing; see --help",
                   arguments->n_positional == 0 ? "SOURCE" : "MOUNTPOINT");
        return -EINVAL;
    }
    options->source = copy_source(arguments);
    options->mountpoint = strdup(arguments->positional[1]);
    if (options->source == nullptr || options->mountpoint == nullptr) {
        return -ENOMEM;
    }
    return mount_source_parse(options->source, &options->seeds,
                              &options->n_seeds, &options->subdir, msg);
}

static int set_defaults(struct options *options)
{
    *options = (struct options){ .allow_other = geteuid() == 0,
                                 .mount_flags = strdup("") };
    if (options->mount_flags == nullptr ||
        setting_init(&option_list_conf, options) != 0) {
        return -ENOMEM;
    }
    options->names_hard = false;
    return setting_init(&option_list_mount, options);
}

static int interpret(struct options *options,
                     const struct arguments *arguments,
                     struct errmsg *msg)
{
    const char *list = arguments->list != nullptr ? arguments->list : "";
    int rc;

    if (options->wants_help || options->wants_version) {
        return 0;
    }
    rc = take_positional(options, arguments, msg);
    if (rc == 0) {
        rc = apply_environment(options, msg);
    }
    if (rc == 0) {
        rc = option_list_apply(options, list, "conf", msg);
    }
    if (rc == 0) {
        rc = read_conf(options, arguments->conf_copy, msg);
    }
    if (rc == 0) {
        rc = option_list_apply(options, list, nullptr, msg);
    }
    /* A snapshot keeps the privileges that were removed after it was taken. */
    return rc == 0 && options->client.snapshot != nullptr
               ? option_list_append(&options->mount_flags, "nosuid,nodev")
               : rc;
}

int options_parse(struct options *options,
                  int argc,
                  char *const *argv,
                  struct errmsg *msg)
{
    return options_parse_in(options, nullptr, nullptr, argc, argv, msg);
}

int options_parse_in(struct options *options,
                     const char *directory,
                     const char *conf_copy,
                     int argc,
                     char *const *argv,
                     struct errmsg *msg)
{
    struct arguments arguments = { .conf_copy = conf_copy };
    int rc = set_defaults(options);

    options->directory = directory;
    if (rc == 0) {
        rc = parse_arguments(options, &arguments, argc, argv, msg);
    }
    if (rc == 0) {
        rc = interpret(options, &arguments, msg);
    }
    options->list = arguments.list;
    if (rc == 0) {
        options->description = option_list_describe(options);
        rc = options->description != nullptr ? 0 : -ENOMEM;
    }
    if (rc == -ENOMEM) {
        errmsg_set(msg, "out of memory");
    }
    return rc;
}

void options_clear(struct options *options)
{
    free(options->source);
    mount_source_free_seeds(options->seeds, options->n_seeds);
    free(options->subdir);
    free(options->mountpoint);
    setting_close(&option_list_conf, options);
    setting_close(&option_list_mount, options);
    free(options->mount_flags);
    free(options->list);
    free(options->description);
    memset(options, 0, sizeof *options);
}

struct client_config options_client_config(const struct options *options)
{
    struct client_config config = options->client;

    config.seeds = options->seeds;
    config.n_seeds = options->n_seeds;
    config.subdir = options->subdir;
    return config;
}

/* clang-format off */
void options_print_usage(FILE *file)
{
    (void)fputs(
"usage: gabion-fusefs SOURCE MOUNTPOINT [-o OPTION[,OPTION...]] [-f] [-d]\n"
"       gabion-fusefs --upgrade [MOUNTPOINT...]\n"
"\n"
"SOURCE is HOST[:PORT][,HOST[:PORT]...]:/[SUBDIR]: nodes of the cluster\n"
"(default port 7700, IPv6 addresses in brackets) and the directory to\n"
"mount. MOUNTPOINT is a directory, or /dev/fd/N for a FUSE descriptor\n"
"that another program has mounted.\n"
"\n"
"With --upgrade, running mounts (default: all) switch to the program that\n"
"is installed now, and their files stay open.\n"
"\n"
"  -f, --foreground  stay in the foreground and log to stderr\n"
"  -d, --debug       like -f, with debug messages\n"
"  -h, --help        print this help\n"
"  -V, --version     print the version\n"
"\n"
"Options:\n", file);
    setting_print_help(&option_list_conf, file);
    setting_print_help(&option_list_mount, file);
    (void)fputs(
"and those of mount(8): ro, nosuid, nodev, noexec, allow_other, _netdev,\n"
"nofail, x-*, ... \"=yes\" may be left out.\n", file);
}
/* clang-format on */
