#include "storaged/daemon_options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/command_line.h"
#include "common/config/setting.h"
#include "storaged/memory_budget.h"
#include "storaged/node.h"

constexpr int METRICS_PORT_STEP = 10000;

/* ------------------------------------------------------------ command line */

static int check_command(const struct daemon_command *command,
                         unsigned n_remedies,
                         struct errmsg *msg)
{
    if (command->config == nullptr) {
        errmsg_set(msg, "--config FILE is required: see --help");
        return -EINVAL;
    }
    if (*command->config == '\0') {
        errmsg_set(msg, "--config needs the path of a file");
        return -EINVAL;
    }
    if (command->shards != nullptr && command->action != DAEMON_RECOVER) {
        errmsg_set(msg, "--shards requires --recover: see --help");
        return -EINVAL;
    }
    if (n_remedies > 0 && (n_remedies > 1 || command->shards != nullptr ||
                           command->action != DAEMON_RECOVER)) {
        errmsg_set(
            msg, "--accept-older-log and --discard-replicas require --recover, "
                 "and exclude each other and --shards: see --help");
        return -EINVAL;
    }
    return 0;
}

int daemon_command_parse(int argc,
                         char *const *argv,
                         struct daemon_command *ret_command,
                         struct errmsg *msg)
{
    static const struct option options[] = {
        { "config", required_argument, nullptr, 'c' },
        { "recover", no_argument, nullptr, 'r' },
        { "shards", required_argument, nullptr, 's' },
        { "accept-older-log", no_argument, nullptr, 'a' },
        { "discard-replicas", no_argument, nullptr, 'd' },
        { "local-nodes", required_argument, nullptr, 'l' },
        { "help", no_argument, nullptr, 'h' },
        { "version", no_argument, nullptr, 'v' },
        { 0 },
    };
    struct command_line line;
    unsigned n_remedies = 0;
    int key;

    *ret_command = (struct daemon_command){ .action = DAEMON_RUN };
    command_line_init(&line, argc, argv, "h", options);
    while ((key = command_line_next(&line, msg)) > 0) {
        switch (key) {
        case 'c':
            ret_command->config = line.value;
            break;
        case 'r':
            ret_command->action = DAEMON_RECOVER;
            break;
        case 's':
            ret_command->shards = line.value;
            break;
        case 'a':
        case 'd':
            ret_command->remedy =
                key == 'a' ? REMEDY_ACCEPT_OLDER : REMEDY_DISCARD;
            n_remedies++;
            break;
        case 'l':
            ret_command->local_nodes = line.value;
            break;
        case 'h':
            ret_command->action = ret_command->action == DAEMON_RECOVER
                                      ? DAEMON_RECOVER_HELP
                                      : DAEMON_HELP;
            return 0;
        case 'v':
            ret_command->action = DAEMON_VERSION;
            return 0;
        default:
            errmsg_set(msg, "unknown argument '%s': see --help", line.value);
            return -EINVAL;
        }
    }
    return key < 0 ? key : check_command(ret_command, n_remedies, msg);
}

/* clang-format off */
void daemon_print_usage(FILE *file)
{
    (void)fputs(
"gabion-storaged --config FILE\n"
"\n"
"Run one storage node of a Gabion cluster in the foreground, until SIGTERM\n"
"or SIGINT.\n"
"\n"
"  --config FILE  the node's storaged.conf\n"
"  --recover ...  recover metadata shards that have lost their quorum:\n"
"                 see gabion recover --help\n"
"  --extract ...  copy files out of data directories:\n"
"                 see gabion extract --help\n"
"  --restore ...  restore lost metadata from a backup:\n"
"                 see gabion restore --help\n"
"  --local-nodes IDS, --server-step ...\n"
"                 for use by gabion server\n"
"  --help         show this help\n"
"  --version      show the version\n"
"\n"
"Keys of the section [node] in storaged.conf:\n", file);
    setting_print_help(&daemon_settings, file);
    (void)fputs(
"\n"
"Exit status: 0 clean shutdown; 1 usage or configuration error; 2 the node\n"
"cannot run.\n", file);
}

const char *daemon_recover_usage(void)
{
    return
"gabion recover --config FILE [--shards LIST]\n"
"gabion recover --config FILE --accept-older-log | --discard-replicas\n"
"\n"
"Recover a metadata shard that has permanently lost its quorum (a majority of its\n"
"replicas) and is therefore unavailable. Never recover a shard that has a quorum,\n"
"or will have one when nodes return: check with gabion status.\n"
"\n"
"  1. Stop all nodes.\n"
"  2. On each remaining node, as root or as the user that the node runs as, run\n"
"         gabion recover --config storaged.conf\n"
"     This changes nothing, and shows the last log entry of each replica.\n"
"  3. For each affected shard, find the node with the highest last term and,\n"
"     among those, the highest index. On that node only, run\n"
"         gabion recover --config storaged.conf --shards 0,3\n"
"     which makes its replicas the only members of these shards.\n"
"  4. Start the nodes. The other replicas are rebuilt from the recovered ones.\n"
"  5. Run gabion fsck to find inconsistencies.\n"
"\n"
"Changes that only the lost replicas had are lost, even if they were\n"
"acknowledged.\n"
"\n"
"Options:\n"
"  --config FILE  the node's storaged.conf\n"
"  --shards LIST  comma-separated shard numbers, or all\n"
"  --accept-older-log\n"
"                 instead, continue with a Raft log that has lost its last\n"
"                 writes; only if a power failure has done that to all nodes\n"
"  --discard-replicas\n"
"                 instead, move this node's replicas aside, so that it gets\n"
"                 new ones; for a node that was rolled back or copied\n"
"  --help         show this help\n"
"\n"
"Exit status: 0 success; 1 usage or configuration error; 2 failure, for example\n"
"because the node is running or has no replica of a listed shard.\n";
}
/* clang-format on */

/* ----------------------------------------------------------- storaged.conf */

static int set_directory(const struct setting_input *input)
{
    return setting_set_path(input, "a directory");
}

static int set_cluster(const struct setting_input *input)
{
    return setting_set_path(input, "cluster.conf");
}

static int set_identity(const struct setting_input *input)
{
    struct daemon_options *options = input->target;
    const char *text = input->text;

    options->has_identity = true;
    if (strcmp(text, "none") == 0 ||
        (config_is_word(text, "none") && access(text, F_OK) != 0)) {
        return 0;
    }
    return setting_set_path(input, "an identity, or none,");
}

static int set_listen(const struct setting_input *input)
{
    if (input->text[strspn(input->text, "0123456789")] == '\0') {
        errmsg_set(
            input->msg,
            "host:port is missing a host: use 0.0.0.0 for all interfaces");
        return -EINVAL;
    }
    return config_parse_listen(input->text, CONFIG_NODE_PORT,
                               setting_reset_text(input), input->msg);
}

static int set_reserve(const struct setting_input *input)
{
    struct daemon_options *options = input->target;
    uint64_t reserve = 0;

    if (config_parse_percent(input->text, &options->reserve_ppm) != 0 &&
        (config_parse_size(input->text, &reserve) != 0 ||
         reserve > INT64_MAX)) {
        return setting_refuse(input, "a size such as 500M or 2G, or a share of "
                                     "the filesystem such as 5%");
    }
    options->reserve = reserve;
    return 0;
}

static int set_metrics(const struct setting_input *input)
{
    struct daemon_options *options = input->target;

    options->has_metrics = true;
    return setting_set_metrics(input);
}

/* clang-format off */
#define SETTING_TARGET struct daemon_options
static const struct setting rows[] = {
    SETTING_NUMBER("id", id, setting_count, 1, UINT16_MAX, setting_required,
        "the node's id in cluster.conf"),
    SETTING_TEXT("data", data, set_directory, "DIR", setting_required,
        "the node's data directory, preferably on a dedicated filesystem"),
    SETTING_TEXT("metadata", metadata, set_directory, "DIR", nullptr,
        "a directory for the metadata, on a faster disk; by default it is in "
        "the data directory"),
    SETTING_TEXT("cluster", cluster, set_cluster, "FILE", setting_required,
        "the path of cluster.conf"),
    /* Recovery works without it, so main.c checks that it is given. */
    SETTING_TEXT("identity", identity, set_identity, "FILE", nullptr,
        "the node's key and certificate, or 'none' for no TLS, on loopback "
        "only (required)"),
    SETTING_TEXT("authority", authority, setting_set_file, "FILE", nullptr,
        "the key of the cluster's certificate authority, on the one node that "
        "admits machines and renews certificates"),
    SETTING_TEXT("keys", keys, setting_set_file, "FILE", nullptr,
        "the keys for encryption at rest"),
    SETTING_TEXT("listen", listen, set_listen, "HOST:PORT", nullptr,
        "where to listen; by default at the node's address in cluster.conf"),
    SETTING_OTHER("reserve", set_reserve, "SIZE|N%", nullptr,
        "free space that new blocks may not use; by default 1% of the "
        "filesystem, at least 1M for each shard and at most 1G"),
    SETTING_NUMBER("memory", memory, setting_size,
        MEMORY_BUDGET_MIN, MEMORY_BUDGET_MAX, "256M",
        "the limit of the node's resident size"),
    SETTING_NUMBER("disk_timeout", disk_timeout_ms, setting_time,
        0, SETTING_TIME_MAX, "20s",
        "the node counts as down if I/O on the data directory hangs for this "
        "long; 0 disables the limit"),
    SETTING_TEXT("metrics", metrics, set_metrics, "HOST:PORT", nullptr,
        "where to serve Prometheus metrics, or 'no'; by default on loopback, "
        "at a port 10000 above the node's own"),
    SETTING_CHOICE("express", express, setting_bool, "yes",
        "open and accept faster connections beside those of gRPC"),
    SETTING_CHOICE("log_level", log_level, setting_log_level, "info",
        "error, warn, info or debug"),
};
/* clang-format on */

const struct setting_table daemon_settings =
    SETTING_TABLE("node", SETTING_STYLE_KEY, rows);

static int find_mount_record(const char *config, char **ret_path)
{
    /* The daemon reads its options before it creates a thread. */
    const char *set = getenv("GABION_MOUNT_RECORD"); /* NOLINT */
    bool is_set = set != nullptr && set[0] != '\0';

    if (asprintf(ret_path, "%s%s", is_set ? set : config,
                 is_set ? "" : ".disk") < 0) {
        *ret_path = nullptr;
        return -ENOMEM;
    }
    return 0;
}

int daemon_options_read(const char *path,
                        struct daemon_options *ret_options,
                        struct errmsg *msg)
{
    const struct config_format format = { .tables = { &daemon_settings } };
    int rc;

    *ret_options = (struct daemon_options){ .reserve = NODE_RESERVE_DEFAULT };
    rc = setting_init(&daemon_settings, ret_options);
    if (rc == 0) {
        rc = config_read(path, &format, ret_options, msg);
    }
    if (rc != 0) {
        return rc;
    }
    if (ret_options->authority != nullptr && ret_options->identity == nullptr) {
        errmsg_set(msg, "%s: authority requires an identity", path);
        return -EINVAL;
    }
    rc = find_mount_record(path, &ret_options->mount_record);
    if (rc == 0 && asprintf(&ret_options->metadata_record, "%s-metadata",
                            ret_options->mount_record) < 0) {
        ret_options->metadata_record = nullptr;
        rc = -ENOMEM;
    }
    return rc;
}

void daemon_options_clear(struct daemon_options *options)
{
    setting_close(&daemon_settings, options);
    free(options->mount_record);
    free(options->metadata_record);
    memset(options, 0, sizeof *options);
}

int daemon_metrics_address(const struct daemon_options *options,
                           int port,
                           char **ret_address)
{
    *ret_address = nullptr;
    if (options->has_metrics) {
        if (options->metrics == nullptr) {
            return 0;
        }
        *ret_address = strdup(options->metrics);
        return *ret_address != nullptr ? 0 : -ENOMEM;
    }
    port += port <= UINT16_MAX - METRICS_PORT_STEP ? METRICS_PORT_STEP
                                                   : -METRICS_PORT_STEP;
    if (asprintf(ret_address, "127.0.0.1:%d", port) < 0) {
        *ret_address = nullptr;
        return -ENOMEM;
    }
    return 0;
}
