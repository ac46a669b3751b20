#include "gateway/options.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/command_line.h"
#include "common/config.h"
#include "common/metrics_http.h"

#include "client/cluster/mount_source.h"
#include "gateway/memory.h"

#define DEFAULT_PORT 9000

#define NAME_CHARS \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._"

static const struct gateway_options defaults = {
    .buckets = "/buckets",
    .listen = "127.0.0.1:9000",
    .memory = UINT64_C(512) << 20,
    .timeout_ms = 30000,
    .idle_timeout_ms = 60000,
    .shutdown_timeout_ms = 30000,
    .upload_expiry_ms = INT64_C(7) * 86400 * 1000,
    .lifecycle_day_ms = INT64_C(86400) * 1000,
    .log_level = LOG_INFO,
};

/* ------------------------------------------------------------------- values */

/* The text of a setting. */
struct value {
    const char *text;    /* in `arena` */
    struct arena *arena; /* borrowed */
    struct errmsg *msg;  /* borrowed: describes why the text is invalid */
};

static int expect(bool is_valid, struct value value, const char *what)
{
    if (!is_valid) {
        errmsg_set(value.msg, "invalid value '%s': expected %s", value.text,
                   what);
        return -EINVAL;
    }
    return 0;
}

static int parse_file(struct value value, const char **ret_path)
{
    *ret_path = value.text;
    return expect(value.text[0] != '\0', value, "the name of a file");
}

static int parse_absolute_file(struct value value, const char **ret_path)
{
    char *directory = get_current_dir_name();
    int rc = parse_file(value, ret_path);

    if (directory != NULL && value.text[0] != '/') {
        *ret_path = arena_printf(value.arena, "%s/%s", directory, value.text);
    }
    free(directory);
    return rc;
}

static int parse_log_file(struct value value, const char **ret_path)
{
    *ret_path = NULL;
    /* Another word for "no" is a file's name if that file exists. */
    if (strcmp(value.text, "no") == 0 ||
        (config_is_off(value.text) && access(value.text, F_OK) != 0)) {
        return 0;
    }
    return parse_file(value, ret_path);
}

static int parse_directory(struct value value, const char **ret_path)
{
    *ret_path = value.text;
    return expect(value.text[0] == '/', value,
                  "an absolute path, such as /buckets");
}

static int parse_name(struct value value, const char **ret_name)
{
    size_t size = strspn(value.text, NAME_CHARS);

    *ret_name = value.text;
    return expect(size > 0 && value.text[size] == '\0' && value.text[0] != '.',
                  value, "a name of letters, digits, '-' and '.'");
}

/* Move an address, which may be NULL, to the arena. */
static const char *keep_address(struct value value, char *address)
{
    const char *kept =
        address != NULL ? arena_strdup(value.arena, address) : NULL;

    free(address);
    return kept;
}

static int parse_address(struct value value, const char **ret_address)
{
    char *address = NULL;
    int rc = config_parse_listen(value.text, DEFAULT_PORT, &address, NULL);

    *ret_address = keep_address(value, address);
    return expect(rc == 0, value, "ADDRESS:PORT, such as 127.0.0.1:9000");
}

static int parse_optional_address(struct value value, const char **ret_address)
{
    char *address;
    int rc = metrics_http_parse(value.text, &address, value.msg);

    *ret_address = keep_address(value, address);
    return rc;
}

static int parse_memory(struct value value, uint64_t *ret_size)
{
    return expect(config_parse_size(value.text, ret_size) == 0 &&
                      *ret_size >= MEMORY_MIN && *ret_size <= MEMORY_MAX,
                  value, "a size from 128M to 64G");
}

static int parse_count(struct value value, unsigned *ret_n)
{
    uint64_t n = 0;
    int rc = config_parse_uint(value.text, 1, UINT32_MAX, &n);

    *ret_n = (unsigned)n;
    return expect(rc == 0, value, "a positive number");
}

static int parse_time(struct value value, int64_t *ret_ms)
{
    return expect(config_parse_duration(value.text, ret_ms) == 0 && *ret_ms > 0,
                  value, "a positive time, such as 30s, 10min or 7d");
}

static int parse_level(struct value value, enum log_level *ret_level)
{
    return expect(log_level_parse(value.text, ret_level) == 0, value,
                  "error, warn, info or debug");
}

/* ----------------------------------------------------------------- settings */

/* Define the setter of a config_key, which parses into a member. */
#define SETTER(member, parse)                                                 \
    static int set_##member(void *target, const char *suffix,                 \
                            const char *text, struct errmsg *msg)             \
    {                                                                         \
        struct gateway_options *options = target;                             \
        struct arena *arena = &options->arena;                                \
                                                                              \
        (void)suffix;                                                         \
        return parse((struct value){ arena_strdup(arena, text), arena, msg }, \
                     &options->member);                                       \
    }

SETTER(identity, parse_absolute_file)
SETTER(buckets, parse_directory)
SETTER(listen, parse_address)
SETTER(domain, parse_name)
SETTER(region, parse_name)
SETTER(tls_certificate, parse_file)
SETTER(tls_key, parse_file)
SETTER(metrics, parse_optional_address)
SETTER(access_log, parse_log_file)
SETTER(memory, parse_memory)
SETTER(max_connections, parse_count)
SETTER(timeout_ms, parse_time)
SETTER(idle_timeout_ms, parse_time)
SETTER(shutdown_timeout_ms, parse_time)
SETTER(upload_expiry_ms, parse_time)
SETTER(lifecycle_day_ms, parse_time)
SETTER(log_level, parse_level)

/* The nodes are written as in the source of a mount, whose ":/" may be left
 * out. */
static int set_cluster(void *target,
                       const char *suffix,
                       const char *text,
                       struct errmsg *msg)
{
    struct gateway_options *options = target;
    const char *source = strstr(text, ":/") != NULL
                             ? text
                             : arena_printf(&options->arena, "%s:/", text);
    char *subdir = NULL;
    int rc;

    (void)suffix;
    mount_source_free_seeds(options->seeds, options->n_seeds);
    options->seeds = NULL;
    options->n_seeds = 0;
    rc = mount_source_parse(source, &options->seeds, &options->n_seeds, &subdir,
                            msg);
    if (rc == 0 && subdir[0] != '\0') {
        errmsg_set(msg, "'%s' names a directory: set 'buckets' instead", text);
        rc = -EINVAL;
    }
    free(subdir);
    return rc;
}

static const struct config_key keys[] = {
    { "s3", "cluster", set_cluster },
    { "s3", "identity", set_identity },
    { "s3", "buckets", set_buckets },
    { "s3", "listen", set_listen },
    { "s3", "domain", set_domain },
    { "s3", "region", set_region },
    { "s3", "tls_certificate", set_tls_certificate },
    { "s3", "tls_key", set_tls_key },
    { "s3", "metrics", set_metrics },
    { "s3", "access_log", set_access_log },
    { "s3", "memory", set_memory },
    { "s3", "max_connections", set_max_connections },
    { "s3", "timeout", set_timeout_ms },
    { "s3", "idle_timeout", set_idle_timeout_ms },
    { "s3", "shutdown_timeout", set_shutdown_timeout_ms },
    { "s3", "upload_expiry", set_upload_expiry_ms },
    { "s3", "lifecycle_day", set_lifecycle_day_ms },
    { "s3", "log_level", set_log_level },
};

#define N_KEYS (sizeof keys / sizeof *keys)

/* ------------------------------------------------------------- command line */

/* What command_line_next() returns for --config, and for the first key. */
#define OPTION_CONFIG    256
#define OPTION_FIRST_KEY 257

/* The last value of each option, borrowed from argv, or NULL. */
struct arguments {
    const char *config;
    const char *values[N_KEYS];
};

static const char *option_name(struct arena *arena, size_t key_index)
{
    char *name = arena_strdup(arena, keys[key_index].name);

    for (char *c = strchr(name, '_'); c != NULL; c = strchr(c, '_')) {
        *c = '-';
    }
    return name;
}

static int parse_arguments(struct gateway_options *options,
                           int argc,
                           char *const *argv,
                           struct arguments *arguments,
                           struct errmsg *msg)
{
    struct option long_options[N_KEYS + 3] = {
        [N_KEYS] = { "config", required_argument, NULL, OPTION_CONFIG },
        { "version", no_argument, NULL, 'V' },
    };
    struct command_line line;
    int key;

    for (size_t i = 0; i < N_KEYS; i++) {
        long_options[i] =
            (struct option){ option_name(&options->arena, i), required_argument,
                             NULL, OPTION_FIRST_KEY + (int)i };
    }
    command_line_init(&line, argc, argv, "V", long_options);
    while ((key = command_line_next(&line, msg)) > 0) {
        if (key == COMMAND_LINE_OPERAND) {
            errmsg_set(msg, "unexpected argument '%s'; see --help", line.value);
            return -EINVAL;
        }
        if (key == 'V') {
            options->wants_version = true;
        } else if (key == OPTION_CONFIG) {
            arguments->config = line.value;
        } else {
            arguments->values[key - OPTION_FIRST_KEY] = line.value;
        }
    }
    return key;
}

static int apply_arguments(struct gateway_options *options,
                           const struct arguments *arguments,
                           struct errmsg *msg)
{
    for (size_t i = 0; i < N_KEYS; i++) {
        struct errmsg reason = { "out of memory" };
        const char *text = arguments->values[i];
        int rc = text != NULL ? keys[i].set(options, "", text, &reason) : 0;

        if (rc != 0) {
            errmsg_set(msg, "--%s: %s", option_name(&options->arena, i),
                       reason.text);
            return rc;
        }
    }
    return 0;
}

/* Check the settings that depend on each other, and derive the defaults. */
static int complete(struct gateway_options *options, struct errmsg *msg)
{
    unsigned connections_max = memory_divide(options->memory).connections_max;

    if (options->max_connections == 0) {
        options->max_connections = connections_max;
    }
    if (options->n_seeds == 0) {
        errmsg_set(msg, "no cluster is specified: use --cluster; see --help");
    } else if ((options->tls_certificate == NULL) !=
               (options->tls_key == NULL)) {
        errmsg_set(msg, "HTTPS needs both --tls-certificate and --tls-key");
    } else if (options->max_connections > connections_max) {
        errmsg_set(msg,
                   "%" PRIu64 "M of memory allow %u connections, not %u: "
                   "raise --memory",
                   options->memory >> 20, connections_max,
                   options->max_connections);
    } else {
        return 0;
    }
    return -EINVAL;
}

int gateway_options_parse(struct gateway_options *options,
                          int argc,
                          char *const *argv,
                          struct errmsg *msg)
{
    struct arguments arguments = { 0 };
    int rc;

    *options = defaults;
    options->wants_help = command_line_has_help(argc, argv);
    if (options->wants_help) {
        return 0;
    }
    rc = parse_arguments(options, argc, argv, &arguments, msg);
    if (rc != 0 || options->wants_version) {
        return rc;
    }
    if (arguments.config != NULL) {
        rc = config_read(arguments.config, keys, N_KEYS, options, msg);
    }
    if (rc == 0) {
        rc = apply_arguments(options, &arguments, msg);
    }
    return rc != 0 ? rc : complete(options, msg);
}

void gateway_options_clear(struct gateway_options *options)
{
    mount_source_free_seeds(options->seeds, options->n_seeds);
    arena_close(&options->arena);
    *options = (struct gateway_options){ 0 };
}
