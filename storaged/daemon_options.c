#include "storaged/daemon_options.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/config.h"
#include "common/metrics_http.h"
#include "storaged/health/disk_monitor.h"
#include "storaged/node.h"

#define METRICS_PORT_STEP 10000

/* ------------------------------------------------------------ command line */

int daemon_command_parse(int argc,
                         char *const *argv,
                         struct daemon_command *ret_command,
                         struct errmsg *msg)
{
    *ret_command = (struct daemon_command){ .action = DAEMON_RUN };
    for (int i = 1; i < argc; i++) {
        const char *config;
        const char *shards;

        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            ret_command->action = ret_command->action == DAEMON_RECOVER
                                      ? DAEMON_RECOVER_HELP
                                      : DAEMON_HELP;
            return 0;
        }
        if (strcmp(argv[i], "--version") == 0) {
            ret_command->action = DAEMON_VERSION;
            return 0;
        }
        if (strcmp(argv[i], "--recover") == 0) {
            ret_command->action = DAEMON_RECOVER;
            continue;
        }
        shards = config_option_value(argc, argv, &i, "--shards");
        if (shards != NULL) {
            ret_command->shards = shards;
            continue;
        }
        config = config_option_value(argc, argv, &i, "--config");
        if (config == NULL) {
            errmsg_set(msg, "unknown argument '%s': see --help", argv[i]);
            return -EINVAL;
        }
        if (*config == '\0') {
            errmsg_set(msg, "--config needs the path of a file");
            return -EINVAL;
        }
        ret_command->config = config;
    }
    if (ret_command->config == NULL) {
        errmsg_set(msg, "which node? give --config FILE: see --help");
        return -EINVAL;
    }
    if (ret_command->shards != NULL && ret_command->action != DAEMON_RECOVER) {
        errmsg_set(msg, "--shards goes with --recover: see --help");
        return -EINVAL;
    }
    return 0;
}

const char *daemon_usage(void)
{
    return "gabion-storaged --config FILE\n"
           "\n"
           "Run one storage node of a Gabion cluster in the foreground, until "
           "SIGTERM\n"
           "or SIGINT.\n"
           "\n"
           "  --config FILE  storaged.conf of the node:\n"
           "                   [node]\n"
           "                   id = 3\n"
           "                   data = /var/lib/gabion/data\n"
           "                   cluster = /etc/gabion/cluster.conf\n"
           "                   identity = /etc/gabion/node.pem | none   "
           "(none: plain text,\n"
           "                                                on loopback only)\n"
           "                   authority = /etc/gabion/authority.pem   (on "
           "the node that\n"
           "                                                lets others join)\n"
           "                   keys = /etc/gabion/data.key   (to encrypt data "
           "with)\n"
           "                   listen = HOST:PORT   (address in cluster.conf)\n"
           "                   reserve = SIZE       (1G or 1 %, the smaller)\n"
           "                   disk_timeout = TIME  (20s; 0: no limit)\n"
           "                   metrics = HOST:PORT | no   (127.0.0.1, its port "
           "+ 10000)\n"
           "                   log_level = error | warn | info | debug\n"
           "  --recover ...  do not run, but go on with what is left of the "
           "metadata:\n"
           "                 see gabion recover --help\n"
           "  --extract ...  do not run, but copy files out of data "
           "directories:\n"
           "                 see gabion extract --help\n"
           "  --restore ...  do not run, but put a backup in the place of lost "
           "metadata:\n"
           "                 see gabion restore --help\n"
           "  --help         this text\n"
           "  --version      the version\n"
           "\n"
           "Exit status: 0 stopped cleanly, 1 wrong usage or configuration,\n"
           "2 the node cannot run.\n";
}

/* clang-format off */
const char *daemon_recover_usage(void)
{
    return "gabion recover --config FILE [--shards LIST]\n"
           "\n"
           "Go on where a metadata shard has lost most of its replicas for good: without a\n"
           "majority it stands still for ever. Never do this to a shard that has its majority,\n"
           "or will have it when nodes come back: gabion status tells.\n"
           "\n"
           "  1. Stop all nodes.\n"
           "  2. On each node that is left run\n"
           "         gabion recover --config storaged.conf\n"
           "     It changes nothing, and shows how far the node's replicas have come.\n"
           "  3. For each shard that needs it find the node that has come the farthest: the\n"
           "     highest last term, of those the highest index. Only there run\n"
           "         gabion recover --config storaged.conf --shards 0,3\n"
           "     which makes its replicas the only ones of these shards.\n"
           "  4. Start the nodes. The other replicas are made anew from these.\n"
           "\n"
           "What only the lost disks had is lost, even though it was acknowledged. Then\n"
           "gabion fsck tells what does not fit together any more.\n"
           "\n"
           "Options:\n"
           "  --config FILE  storaged.conf of the node\n"
           "  --shards LIST  numbers with commas between them, or all\n"
           "  --help         this text\n"
           "\n"
           "Exit status: 0 done; 1 wrong usage or configuration; 2 it cannot be done, as when\n"
           "the node runs or has no replica of a shard.\n";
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
        errmsg_set(msg, "'%s' is not a number of 1..%u", value, UINT16_MAX);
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
    return strcmp(value, "none") == 0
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
    return set_text(&options->listen, value, "host:port", msg);
}

static int set_reserve(void *target,
                       const char *suffix,
                       const char *value,
                       struct errmsg *msg)
{
    struct daemon_options *options = target;
    uint64_t reserve = 0;

    (void)suffix;
    if (config_parse_size(value, &reserve) != 0 || reserve > INT64_MAX) {
        errmsg_set(msg, "'%s' is not a size such as 500M or 2G", value);
        return -EINVAL;
    }
    options->reserve = reserve;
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
        { "node", "cluster", set_cluster },
        { "node", "identity", set_identity },
        { "node", "authority", set_authority },
        { "node", "keys", set_keys },
        { "node", "listen", set_listen },
        { "node", "reserve", set_reserve },
        { "node", "disk_timeout", set_disk_timeout },
        { "node", "metrics", set_metrics },
        { "node", "log_level", set_log_level },
    };
    const char *missing;
    int rc;

    *ret_options =
        (struct daemon_options){ .reserve = NODE_RESERVE_DEFAULT,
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
        errmsg_set(msg, "%s: authority goes with an identity", path);
        return -EINVAL;
    }
    return find_mount_record(path, &ret_options->mount_record);
}

void daemon_options_clear(struct daemon_options *options)
{
    free(options->data);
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
