#include "fusefs/options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/command_line.h"
#include "common/config.h"
#include "fusefs/option_list.h"

#include "client/cluster/mount_source.h"

#define TIMEOUT_DEFAULT_MS   30000
#define CACHE_DEFAULT        (256ull << 20)
#define TTL_DEFAULT_MS       1000
#define WRITEBACK_DEFAULT_MS 1000

/* The short options, and those that only mount(8) passes to its helpers. */
#define LETTERS        "dfho:rVw"
#define HELPER_LETTERS "nN:st:v"

/* ------------------------------------------------------------- client.conf */

/* A key of [client] is the option of the same name. */
#define CLIENT_OPTION(option)                                      \
    static int set_##option(void *target, const char *suffix,      \
                            const char *value, struct errmsg *msg) \
    {                                                              \
        (void)suffix;                                              \
        return option_set(target, #option, value, msg);            \
    }

CLIENT_OPTION(timeout)
CLIENT_OPTION(hard)
CLIENT_OPTION(retry)
CLIENT_OPTION(leases)
CLIENT_OPTION(syncfs)
CLIENT_OPTION(dir_placement)
CLIENT_OPTION(identity)
CLIENT_OPTION(cache_size)
CLIENT_OPTION(writeback_time)
CLIENT_OPTION(attr_timeout)
CLIENT_OPTION(entry_timeout)
CLIENT_OPTION(negative_timeout)
CLIENT_OPTION(legacy_inode_numbers)
CLIENT_OPTION(snapdir)
CLIENT_OPTION(log_level)
CLIENT_OPTION(log_file)
CLIENT_OPTION(metrics)

static const struct config_key config_keys[] = {
    { "client", "timeout", set_timeout },
    { "client", "hard", set_hard },
    { "client", "retry", set_retry },
    { "client", "leases", set_leases },
    { "client", "syncfs", set_syncfs },
    { "client", "dir_placement", set_dir_placement },
    { "client", "identity", set_identity },
    { "client", "cache_size", set_cache_size },
    { "client", "writeback_time", set_writeback_time },
    { "client", "attr_timeout", set_attr_timeout },
    { "client", "entry_timeout", set_entry_timeout },
    { "client", "negative_timeout", set_negative_timeout },
    { "client", "legacy_inode_numbers", set_legacy_inode_numbers },
    { "client", "snapdir", set_snapdir },
    { "client", "log_level", set_log_level },
    { "client", "log_file", set_log_file },
    { "client", "metrics", set_metrics },
};

static const char *const config_flags[] = { "hard", "leases", "syncfs",
                                            "legacy_inode_numbers", NULL };

static const struct config_format config_format = {
    .keys = config_keys,
    .n_keys = sizeof config_keys / sizeof *config_keys,
    .flags = config_flags,
};

static int read_conf(struct options *options, struct errmsg *msg)
{
    const char *path =
        options->conf != NULL ? options->conf : OPTIONS_DEFAULT_CONF;
    int rc = config_read_format(path, &config_format, options, msg);

    if (rc == -ENOENT && options->conf == NULL) {
        return 0;
    }
    return rc;
}

/* ------------------------------------------------------------- command line */

/* The command line, before the mount options are interpreted. */
struct arguments {
    const char *positional[2]; /* borrowed from argv */
    size_t n_positional;
    char *list;           /* owned: all -o, joined by commas */
    bool is_mount_helper; /* called by mount(8) */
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
        { "foreground", no_argument, NULL, 'f' },
        { "debug", no_argument, NULL, 'd' },
        { "help", no_argument, NULL, 'h' },
        { "version", no_argument, NULL, 'V' },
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

static int take_positional(struct options *options,
                           const struct arguments *arguments,
                           struct errmsg *msg)
{
    if (arguments->n_positional < 2) {
        errmsg_set(msg, "%s is missing; see --help",
                   arguments->n_positional == 0 ? "SOURCE" : "MOUNTPOINT");
        return -EINVAL;
    }
    options->source = strdup(arguments->positional[0]);
    options->mountpoint = strdup(arguments->positional[1]);
    if (options->source == NULL || options->mountpoint == NULL) {
        return -ENOMEM;
    }
    return mount_source_parse(options->source, &options->seeds,
                              &options->n_seeds, &options->subdir, msg);
}

static int set_defaults(struct options *options)
{
    memset(options, 0, sizeof *options);
    options->timeout_ms = TIMEOUT_DEFAULT_MS;
    options->cache_size = CACHE_DEFAULT;
    options->leases = true;
    options->writeback_ms = WRITEBACK_DEFAULT_MS;
    options->attr_ms = TTL_DEFAULT_MS;
    options->log_level = LOG_INFO;
    options->allow_other = geteuid() == 0;
    options->mount_flags = strdup("");
    return options->mount_flags != NULL ? 0 : -ENOMEM;
}

static int interpret(struct options *options,
                     const struct arguments *arguments,
                     struct errmsg *msg)
{
    const char *list = arguments->list != NULL ? arguments->list : "";
    int rc;

    if (options->wants_help || options->wants_version) {
        return 0;
    }
    rc = take_positional(options, arguments, msg);
    if (rc == 0) {
        rc = option_list_apply(options, list, "conf", msg);
    }
    if (rc == 0) {
        rc = read_conf(options, msg);
    }
    return rc != 0 ? rc : option_list_apply(options, list, NULL, msg);
}

int options_parse(struct options *options,
                  int argc,
                  char *const *argv,
                  struct errmsg *msg)
{
    struct arguments arguments = { .n_positional = 0 };
    int rc = set_defaults(options);

    if (rc == 0) {
        rc = parse_arguments(options, &arguments, argc, argv, msg);
    }
    if (rc == 0) {
        rc = interpret(options, &arguments, msg);
    }
    free(arguments.list);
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
    free(options->conf);
    free(options->log_file);
    free(options->pid_file);
    free(options->identity);
    free(options->metrics);
    free(options->snapshot);
    free(options->snapdir);
    free(options->mount_flags);
    memset(options, 0, sizeof *options);
}

struct client_config options_client_config(const struct options *options)
{
    const char *snapdir =
        options->snapdir != NULL ? options->snapdir : ".snapshots";

    return (struct client_config){
        .seeds = options->seeds,
        .n_seeds = options->n_seeds,
        .subdir = options->subdir,
        .identity = options->identity,
        .snapshot = options->snapshot,
        .snapdir = strcmp(snapdir, "none") != 0 ? snapdir : NULL,
        .timeout_ms = options->timeout_ms,
        .hard = options->hard,
        .leases = options->leases,
        .dir_placement = options->dir_placement,
        .writeback_ms = options->writeback_ms,
        .cache_size = options->cache_size,
        .attr_ms = options->attr_ms,
        .entry_ms = options->entry_ms,
        .negative_ms = options->negative_ms,
        .legacy_inode_numbers = options->legacy_inode_numbers,
        .atime = options->atime,
        .nodiratime = options->nodiratime,
        .read_only = options->read_only,
        .sync_data = options->sync_data,
    };
}
