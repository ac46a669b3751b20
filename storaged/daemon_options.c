#include "storaged/daemon_options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/command_line.h"
#include "common/config.h"
#include "common/metrics_http.h"
#include "storaged/health/disk_monitor.h"
#include "storaged/memory_budget.h"
#include "storaged/node.h"

#define METRICS_PORT_STEP 10000

/* ------------------------------------------------------------ command line */

int daemon_command_parse(int argc,
                         char *const *argv,
                         struct daemon_command *ret_command,
                         struct errmsg *msg)
{
    static const struct option options[] = {
        { "config", required_argument, NULL, 'c' },
        { "recover", no_argument, NULL, 'r' },
        { "shards", required_argument, NULL, 's' },
        { "help", no_argument, NULL, 'h' },
        { "version", no_argument, NULL, 'v' },
        { 0 },
    };
    struct command_line line;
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
    if (key < 0) {
        return key;
    }
    if (ret_command->config == NULL) {
        errmsg_set(msg, "--config FILE is required: see --help");
        return -EINVAL;
    }
    if (*ret_command->config == '\0') {
        errmsg_set(msg, "--config needs the path of a file");
        return -EINVAL;
    }
    if (ret_command->shards != NULL && ret_command->action != DAEMON_RECOVER) {
        errmsg_set(msg, "--shards requires --recover: see --help");
        return -EINVAL;
    }
    return 0;
}

/* clang-format off */
const char *daemon_usage(void)
{
    return
"gabion-storaged --config FILE\n"
"\n"
"Run one storage node of a Gabion cluster in the foreground, until SIGTERM\n"
"or SIGINT.\n"
"\n"
"  --config FILE  the node's storaged.conf:\n"
"                   [node]\n"
"                   id = 3\n"
"                   data = /var/lib/gabion/3\n"
"                   metadata = DIR       (default: in the data directory)\n"
"                   cluster = /etc/gabion/cluster.conf\n"
"                   identity = /etc/gabion/node-3.pem | none\n"
"                                        (none: no TLS, on loopback only)\n"
"                   authority = /etc/gabion/authority.pem\n"
"                                        (on the node that admits new nodes)\n"
"                   keys = /etc/gabion/data.key   (data encryption keys)\n"
"                   listen = HOST:PORT   (default: address in cluster.conf)\n"
"                   reserve = SIZE | N%  (default: 1G or 1 %, if smaller)\n"
"                   memory = SIZE        (default: 256M; at least 128M)\n"
"                   disk_timeout = TIME  (default: 20s; 0: no limit)\n"
"                   metrics = HOST:PORT | no\n"
"                                        (default: 127.0.0.1, port + 10000)\n"
"                   log_level = error | warn | info | debug\n"
"  --recover ...  recover metadata shards that have lost their quorum:\n"
"                 see gabion recover --help\n"
"  --extract ...  copy files out of data directories:\n"
"                 see gabion extract --help\n"
"  --restore ...  restore lost metadata from a backup:\n"
"                 see gabion restore --help\n"
"  --help         show this help\n"
"  --version      show the version\n"
"\n"
"Exit status: 0 clean shutdown; 1 usage or configuration error; 2 the node\n"
"cannot run.\n";
}

const char *daemon_recover_usage(void)
{
    return
"gabion recover --config FILE [--shards LIST]\n"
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
"  --help         show this help\n"
"\n"
"Exit status: 0 success; 1 usage or configuration error; 2 failure, for example\n"
"because the node is running or has no replica of a listed shard.\n";
}
/* clang-format on */

/* ----------------------------------------------------------- storaged.conf */

static int set_text(char **target,
                    const char *value,
                    const char *what,
                    struct errmsg *msg)
{
    if (*value == '\0') {
        errmsg_set(msg, "%s is missing", what);
        return -EINVAL;
    }
    *target = strdup(value);
    return *target != NULL ? 0 : -ENOMEM;
}

static int set_id(void *target,
                  const char *suffix,
                  const char *value,
                  struct errmsg *msg)
{
    struct daemon_options *options = target;
    uint64_t id;

    (void)suffix;
    if (config_parse_uint(value, 1, UINT16_MAX, &id) != 0) {
        errmsg_set(msg, "'%s' is not a number in the range 1..%u", value,
                   UINT16_MAX);
        return -EINVAL;
    }
    options->id = (uint32_t)id;
    return 0;
}

static int set_data(void *target,
                    const char *suffix,
                    const char *value,
                    struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    return set_text(&options->data, value, "the path of a directory", msg);
}

static int set_metadata(void *target,
                        const char *suffix,
                        const char *value,
                        struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    return set_text(&options->metadata, value, "the path of a directory", msg);
}

static int set_cluster(void *target,
                       const char *suffix,
                       const char *value,
                       struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    return set_text(&options->cluster, value, "the path of cluster.conf", msg);
}

static int set_identity(void *target,
                        const char *suffix,
                        const char *value,
                        struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    options->has_identity = true;
    return strcmp(value, "none") == 0 ||
                   (config_is_word(value, "none") && access(value, F_OK) != 0)
               ? 0
               : set_text(&options->identity, value,
                          "the path of an identity, or none,", msg);
}

static int set_authority(void *target,
                         const char *suffix,
                         const char *value,
                         struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    return set_text(&options->authority, value, "the path of authority.pem",
                    msg);
}

static int set_keys(void *target,
                    const char *suffix,
                    const char *value,
                    struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    return set_text(&options->keys, value, "the path of a file", msg);
}

static int set_listen(void *target,
                      const char *suffix,
                      const char *value,
                      struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    if (value[strspn(value, "0123456789")] == '\0') {
        errmsg_set(
            msg, "host:port is missing a host: use 0.0.0.0 for all interfaces");
        return -EINVAL;
    }
    return config_parse_listen(value, CONFIG_NODE_PORT, &options->listen, msg);
}

static int set_reserve(void *target,
                       const char *suffix,
                       const char *value,
                       struct errmsg *msg)
{
    struct daemon_options *options = target;
    uint64_t reserve = 0;

    (void)suffix;
    if (config_parse_percent(value, &options->reserve_ppm) != 0 &&
        (config_parse_size(value, &reserve) != 0 || reserve > INT64_MAX)) {
        errmsg_set(msg,
                   "'%s' is not a size such as 500M or 2G, or a share of the "
                   "filesystem such as 5%%",
                   value);
        return -EINVAL;
    }
    options->reserve = reserve;
    return 0;
}

static int set_memory(void *target,
                      const char *suffix,
                      const char *value,
                      struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    if (config_parse_size(value, &options->memory) != 0 ||
        options->memory < MEMORY_BUDGET_MIN ||
        options->memory > MEMORY_BUDGET_MAX) {
        errmsg_set(msg, "'%s' is not a size from 128M to 1T, such as 512M",
                   value);
        return -EINVAL;
    }
    return 0;
}

static int set_disk_timeout(void *target,
                            const char *suffix,
                            const char *value,
                            struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    if (config_parse_duration(value, &options->disk_timeout_ms) != 0) {
        errmsg_set(msg, "'%s' is not a duration such as 20s or 2min", value);
        return -EINVAL;
    }
    return 0;
}

static int set_metrics(void *target,
                       const char *suffix,
                       const char *value,
                       struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    free(options->metrics);
    options->has_metrics = true;
    return metrics_http_parse(value, &options->metrics, msg);
}

static int set_log_level(void *target,
                         const char *suffix,
                         const char *value,
                         struct errmsg *msg)
{
    struct daemon_options *options = target;

    (void)suffix;
    if (log_level_parse(value, &options->log_level) != 0) {
        errmsg_set(msg, "'%s' is not error, warn, info or debug", value);
        return -EINVAL;
    }
    return 0;
}

static int find_mount_record(const char *config, char **ret_path)
{
    /* The daemon reads its options before it creates a thread. */
    const char *set = getenv("GABION_MOUNT_RECORD"); /* NOLINT */
    bool is_set = set != NULL && set[0] != '\0';

    if (asprintf(ret_path, "%s%s", is_set ? set : config,
                 is_set ? "" : ".disk") < 0) {
        *ret_path = NULL;
        return -ENOMEM;
    }
    return 0;
}

int daemon_options_read(const char *path,
                        struct daemon_options *ret_options,
                        struct errmsg *msg)
{
    static const struct config_key keys[] = {
        { "node", "id", set_id },
        { "node", "data", set_data },
        { "node", "metadata", set_metadata },
        { "node", "cluster", set_cluster },
        { "node", "identity", set_identity },
        { "node", "authority", set_authority },
        { "node", "keys", set_keys },
        { "node", "listen", set_listen },
        { "node", "reserve", set_reserve },
        { "node", "memory", set_memory },
        { "node", "disk_timeout", set_disk_timeout },
        { "node", "metrics", set_metrics },
        { "node", "log_level", set_log_level },
    };
    const char *missing;
    int rc;

    *ret_options =
        (struct daemon_options){ .reserve = NODE_RESERVE_DEFAULT,
                                 .memory = MEMORY_BUDGET_DEFAULT,
                                 .disk_timeout_ms = DISK_MONITOR_TIMEOUT_MS,
                                 .log_level = LOG_INFO };
    rc = config_read(path, keys, sizeof keys / sizeof *keys, ret_options, msg);
    if (rc != 0) {
        return rc;
    }
    missing = ret_options->id == 0           ? "id"
              : ret_options->data == NULL    ? "data"
              : ret_options->cluster == NULL ? "cluster"
                                             : NULL;
    if (missing != NULL) {
        errmsg_set(msg, "%s: section [node] has no %s", path, missing);
        return -EINVAL;
    }
    if (ret_options->authority != NULL && ret_options->identity == NULL) {
        errmsg_set(msg, "%s: authority requires an identity", path);
        return -EINVAL;
    }
    rc = find_mount_record(path, &ret_options->mount_record);
    if (rc == 0 && asprintf(&ret_options->metadata_record, "%s-metadata",
                            ret_options->mount_record) < 0) {
        ret_options->metadata_record = NULL;
        rc = -ENOMEM;
    }
    return rc;
}

void daemon_options_clear(struct daemon_options *options)
{
    free(options->data);
    free(options->metadata);
    free(options->metadata_record);
    free(options->cluster);
    free(options->identity);
    free(options->authority);
    free(options->keys);
    free(options->listen);
    free(options->mount_record);
    free(options->metrics);
    memset(options, 0, sizeof *options);
}

int daemon_metrics_address(const struct daemon_options *options,
                           int port,
                           char **ret_address)
{
    *ret_address = NULL;
    if (options->has_metrics) {
        if (options->metrics == NULL) {
            return 0;
        }
        *ret_address = strdup(options->metrics);
        return *ret_address != NULL ? 0 : -ENOMEM;
    }
    port += port <= UINT16_MAX - METRICS_PORT_STEP ? METRICS_PORT_STEP
                                                   : -METRICS_PORT_STEP;
    if (asprintf(ret_address, "127.0.0.1:%d", port) < 0) {
        *ret_address = NULL;
        return -ENOMEM;
    }
    return 0;
}
