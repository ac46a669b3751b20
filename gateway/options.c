#include "gateway/options.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/command_line.h"
#include "common/config/setting.h"
#include "common/tls/role.h"

#include "client/api/mount_source.h"
#include "gateway/access/cors.h"
#include "gateway/bucket/bucket_name.h"
#include "gateway/memory.h"
#include "gateway/protocol/network.h"

constexpr int DEFAULT_PORT = 9000;

constexpr unsigned LIST_ITEMS_MAX = 100;

#define NAME_CHARS \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._"

/* ----------------------------------------------------------------- settings */

/* The nodes are written as in the source of a mount, whose ":/" may be left
 * out. */
static int set_cluster(const struct setting_input *input)
{
    struct gateway_options *options = input->target;
    const char *text = input->text;
    char *subdir = nullptr;
    char *source;
    int rc;

    if (asprintf(&source, "%s%s", text,
                 strstr(text, ":/") != nullptr ? "" : ":/") < 0) {
        return -ENOMEM;
    }
    mount_source_free_seeds(options->seeds, options->n_seeds);
    options->seeds = nullptr;
    options->n_seeds = 0;
    rc = mount_source_parse(source, &options->seeds, &options->n_seeds, &subdir,
                            input->msg);
    if (rc == 0 && subdir[0] != '\0') {
        errmsg_set(input->msg, "'%s' names a directory: set 'buckets' instead",
                   text);
        rc = -EINVAL;
    }
    free(subdir);
    free(source);
    return rc;
}

static int set_identity(const struct setting_input *input)
{
    char *dir = get_current_dir_name();
    int rc = setting_set_file(input);

    if (rc == 0 && dir != nullptr && input->text[0] != '/') {
        rc = setting_set_below(input, dir);
    }
    free(dir);
    return rc;
}

static int set_buckets(const struct setting_input *input)
{
    return input->text[0] == '/'
               ? setting_set_text(input)
               : setting_refuse(input, "an absolute path, such as /buckets");
}

static int set_listen(const struct setting_input *input)
{
    int rc = config_parse_listen(input->text, DEFAULT_PORT,
                                 setting_reset_text(input), nullptr);

    return rc == -EINVAL
               ? setting_refuse(input, "ADDRESS:PORT, such as 127.0.0.1:9000")
               : rc;
}

static int set_name(const struct setting_input *input)
{
    size_t size = strspn(input->text, NAME_CHARS);

    if (size == 0 || input->text[size] != '\0' || input->text[0] == '.') {
        return setting_refuse(input, "a name of letters, digits, '-' and '.'");
    }
    return setting_set_text(input);
}

static int set_log(const struct setting_input *input)
{
    /* Another word for "no" is a file's name if that file exists. */
    if (strcmp(input->text, "no") == 0 ||
        (config_is_off(input->text) && access(input->text, F_OK) != 0)) {
        (void)setting_reset_text(input);
        return 0;
    }
    return setting_set_file(input);
}

static int set_admin(const struct setting_input *input)
{
    return role_is_name(input->text)
               ? setting_set_text(input)
               : setting_refuse(input, "the name of an S3 user");
}

/* Parse items that commas or blanks separate. `what` describes a valid one. */
static int set_list(const struct setting_input *input,
                    bool (*is_valid)(const char *item),
                    const char *what,
                    const char ***ret_items)
{
    struct arena *arena = &((struct gateway_options *)input->target)->arena;
    const char **items = ARENA_NEW(arena, const char *, LIST_ITEMS_MAX + 1);
    char *rest = arena_strdup(arena, input->text);
    struct setting_input item = *input;
    size_t n = 0;

    while ((item.text = strtok_r(rest, ", \t\r\n", &rest)) != nullptr) {
        if (!is_valid(item.text)) {
            return setting_refuse(&item, what);
        }
        if (n == LIST_ITEMS_MAX) {
            errmsg_set(input->msg, "the list has more than %u items",
                       LIST_ITEMS_MAX);
            return -EINVAL;
        }
        items[n++] = item.text;
    }
    *ret_items = n > 0 ? items : nullptr;
    return 0;
}

static bool is_bucket(const char *text)
{
    return bucket_name_defect(text) == nullptr;
}

static int set_create_buckets(const struct setting_input *input)
{
    struct gateway_options *options = input->target;

    return set_list(input, is_bucket,
                    "a bucket's name of 3 to 63 lower-case letters, digits, "
                    "dots and hyphens",
                    &options->create_buckets);
}

static int set_origins(const struct setting_input *input)
{
    struct gateway_options *options = input->target;

    return set_list(
        input, cors_is_origin,
        "* or an origin without a path, such as https://app.example.com",
        &options->default_origins);
}

static bool is_network(const char *text)
{
    struct network network;

    return network_parse(text, &network);
}

static int set_proxies(const struct setting_input *input)
{
    struct gateway_options *options = input->target;

    return set_list(input, is_network,
                    "an IP address or a network, such as 10.0.0.0/24",
                    &options->trusted_proxies);
}

/* clang-format off */
#define SETTING_TARGET struct gateway_options
static const struct setting rows[] = {
    SETTING_OTHER("cluster", set_cluster, "NODES", nullptr,
        "nodes of the cluster (default port 7700)"),
    SETTING_TEXT("identity", identity, set_identity, "FILE", nullptr,
        "an administrator's key and certificate; without one, loopback "
        "addresses only"),
    SETTING_TEXT("buckets", buckets, set_buckets, "PATH", "/buckets",
        "the directory of the buckets in the filesystem"),
    SETTING_TEXT("listen", listen, set_listen, "ADDRESS:PORT", "127.0.0.1:9000",
        "where to serve S3; port 0 picks a free one"),
    SETTING_TEXT("domain", domain, set_name, "NAME", nullptr,
        "also address buckets as BUCKET.NAME"),
    SETTING_TEXT("region", region, set_name, "NAME", nullptr,
        "require this region in signatures; by default accept any, and report "
        "us-east-1"),
    SETTING_TEXT("admin", admin, set_admin, "USER", nullptr,
        "give this S3 user the owner's rights to all buckets and objects"),
    SETTING_OTHER("create_buckets", set_create_buckets, "NAMES", nullptr,
        "at the start, create these buckets for that user unless they exist"),
    SETTING_OTHER("default_origins", set_origins, "ORIGINS", nullptr,
        "let web pages of these origins use the buckets that have no CORS "
        "rules"),
    SETTING_OTHER("trusted_proxies", set_proxies, "NETWORKS", nullptr,
        "accept X-Forwarded-For and X-Forwarded-Proto from these addresses"),
    SETTING_TEXT("tls_certificate", tls_certificate, setting_set_file,
        "FILE", nullptr,
        "serve HTTPS with this PEM certificate chain"),
    SETTING_TEXT("tls_key", tls_key, setting_set_file, "FILE", nullptr,
        "the private key of that certificate"),
    SETTING_TEXT("metrics", metrics, setting_set_metrics, "ADDRESS:PORT", "no",
        "serve Prometheus metrics"),
    SETTING_TEXT("access_log", access_log, set_log, "FILE", "no",
        "log each request to FILE, or to stdout with '-'; SIGHUP reopens FILE"),
    SETTING_NUMBER("memory", memory, setting_size,
        MEMORY_MIN, MEMORY_MAX, "512M",
        "bound on memory"),
    SETTING_NUMBER("max_connections", max_connections, setting_count,
        1, UINT32_MAX, nullptr,
        "limit on connections; by default as many as the memory allows, 512 "
        "with 512M"),
    SETTING_NUMBER("timeout", timeout_ms, setting_time,
        1, SETTING_TIME_MAX, "30s",
        "fail a request if the cluster is unreachable for this long"),
    SETTING_NUMBER("idle_timeout", idle_timeout_ms, setting_time,
        1, SETTING_TIME_MAX, "60s",
        "close a connection whose client makes no progress for this long"),
    SETTING_NUMBER("shutdown_timeout", shutdown_timeout_ms, setting_time,
        1, SETTING_TIME_MAX, "30s",
        "how long requests may continue after SIGTERM"),
    SETTING_NUMBER("upload_expiry", upload_expiry_ms, setting_time,
        1, SETTING_TIME_MAX, "7d",
        "remove multipart uploads that receive no part for this long"),
    SETTING_NUMBER("lifecycle_day", lifecycle_day_ms, setting_time,
        1, SETTING_TIME_MAX, "1d",
        "for tests: the length of a day in the lifecycle rules of all buckets, "
        "and for temporary names"),
    SETTING_CHOICE("express", express, setting_bool, "yes",
        "open faster connections beside those of gRPC"),
    SETTING_CHOICE("log_level", log_level, setting_log_level, "info",
        "error, warn, info or debug"),
};
/* clang-format on */

constexpr size_t N_KEYS = sizeof rows / sizeof *rows;

static const struct setting_table settings =
    SETTING_TABLE("s3", SETTING_STYLE_OPTION, rows);

static_assert(offsetof(struct gateway_options, webhooks) == 0,
              "both tables have the same target");

/* ------------------------------------------------------------- command line */

/* What command_line_next() returns for --config, and for the first key. */
constexpr int OPTION_CONFIG = 256;
constexpr int OPTION_FIRST_KEY = 257;

/* The last value of each option, borrowed from argv, or NULL. */
struct arguments {
    const char *config;
    const char *values[N_KEYS];
};

static int parse_arguments(struct gateway_options *options,
                           int argc,
                           char *const *argv,
                           struct arguments *arguments,
                           struct errmsg *msg)
{
    struct option long_options[N_KEYS + 3] = {
        [N_KEYS] = { "config", required_argument, nullptr, OPTION_CONFIG },
        { "version", no_argument, nullptr, 'V' },
    };
    struct config_text names[N_KEYS];
    struct command_line line;
    int key;

    for (size_t i = 0; i < N_KEYS; i++) {
        names[i] = setting_option_name(&rows[i]);
        long_options[i] = (struct option){ names[i].text, required_argument,
                                           nullptr, OPTION_FIRST_KEY + (int)i };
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
        int rc = text != nullptr ? setting_set(&rows[i], settings.style,
                                               options, text, &reason)
                                 : 0;

        if (rc != 0) {
            errmsg_set(msg, "--%s: %s", setting_option_name(&rows[i]).text,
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
    } else if ((options->tls_certificate == nullptr) !=
               (options->tls_key == nullptr)) {
        errmsg_set(msg, "HTTPS needs both --tls-certificate and --tls-key");
    } else if (options->create_buckets != nullptr &&
               options->admin == nullptr) {
        errmsg_set(msg, "--create-buckets needs their owner in --admin");
    } else if (options->max_connections > connections_max) {
        errmsg_set(msg,
                   "%" PRIu64 "M of memory allow %u connections, not %u: "
                   "raise --memory",
                   options->memory >> 20, connections_max,
                   options->max_connections);
    } else {
        return webhooks_check(&options->webhooks, msg);
    }
    return -EINVAL;
}

int gateway_options_parse(struct gateway_options *options,
                          int argc,
                          char *const *argv,
                          struct errmsg *msg)
{
    const struct config_format format = { .tables = { &settings,
                                                      &webhook_settings } };
    struct arguments arguments = { 0 };
    int rc;

    *options = (struct gateway_options){ 0 };
    options->wants_help = command_line_has_help(argc, argv);
    if (options->wants_help) {
        return 0;
    }
    rc = parse_arguments(options, argc, argv, &arguments, msg);
    if (rc != 0 || options->wants_version) {
        return rc;
    }
    if (setting_init(&settings, options) != 0) {
        errmsg_set(msg, "out of memory");
        return -ENOMEM;
    }
    if (arguments.config != nullptr) {
        rc = config_read(arguments.config, &format, options, msg);
    }
    if (rc == 0) {
        rc = apply_arguments(options, &arguments, msg);
    }
    return rc != 0 ? rc : complete(options, msg);
}

void gateway_options_clear(struct gateway_options *options)
{
    mount_source_free_seeds(options->seeds, options->n_seeds);
    setting_close(&settings, options);
    webhooks_close(&options->webhooks);
    arena_close(&options->arena);
    *options = (struct gateway_options){ 0 };
}

/* clang-format off */
void gateway_print_usage(FILE *file)
{
    (void)fputs(
"usage: gabion-s3 --cluster HOST[:PORT][,HOST[:PORT]...] [OPTION...]\n"
"       gabion-s3 --config FILE [OPTION...]\n"
"\n"
"Serve the directories of a Gabion cluster as S3 buckets. The gateway stays\n"
"in the foreground, logs to stderr, and waits for a cluster that is down.\n"
"\n", file);
    setting_print_help(&settings, file);
    (void)fputs(
"  --config FILE            read options from the section [s3] of FILE\n"
"  -h, --help               print this help\n"
"  -V, --version            print the version\n"
"\n"
"Each section [webhook NAME] of FILE defines a target of event notifications,\n"
"which buckets name as arn:gabion:sqs:::NAME:\n"
"\n", file);
    setting_print_help(&webhook_settings, file);
    (void)fputs(
"\n"
"Exit status: 0 stopped by a signal; 1 usage or configuration error;\n"
"2 cannot start.\n", file);
}
/* clang-format on */
