#include "storaged/backup_main.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "cluster/calls/cluster_client.h"
#include "cluster/calls/hold_client.h"
#include "common/clock.h"
#include "common/command_line.h"
#include "common/config.h"
#include "common/log.h"
#include "storaged/backup/backup.h"
#include "storaged/backup/restore.h"
#include "storaged/daemon_options.h"
#include "storaged/offline.h"

constexpr int MAP_TIMEOUT_MS = 10000;
#define KEEP_DEFAULT "7d"
#define KEEP_OPTION  "--keep="

/* Exit statuses, as listed in --help. */
enum {
    EXIT_DONE = 0,
    EXIT_PART = 1,
    EXIT_FAILED = 2,
    EXIT_USAGE = 3,
};

static int fail(const char *command, int status, const char *reason)
{
    (void)fprintf(stderr, "gabion %s: %s\n", command, reason);
    return status;
}

/* "2026-12-21 06:00:00", local time. */
static void print_time(int64_t time_ns, char ret_text[32])
{
    time_t seconds = (time_t)(time_ns / 1000000000);
    struct tm parts;

    if (localtime_r(&seconds, &parts) == nullptr ||
        strftime(ret_text, 32, "%Y-%m-%d %H:%M:%S", &parts) == 0) {
        ret_text[0] = '\0';
    }
}

/* ------------------------------------------------------------------- backup */

static int take_backup(struct rpc_client *rpc,
                       struct cluster_map *map,
                       const char *dir,
                       uint32_t keep_s)
{
    const struct backup backup = {
        .rpc = rpc, .map = map, .dir = dir, .keep_s = keep_s, .progress = stderr
    };
    struct backup_result result;
    struct errmsg msg = { "" };
    char taken[32];
    int rc = backup_take(&backup, &result, &msg);

    if (rc != 0) {
        return fail("backup", EXIT_FAILED,
                    msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    print_time(result.taken_ns, taken);
    (void)printf("%s: backup of all metadata as of %s, %" PRIu64 " KiB\n", dir,
                 taken, result.size >> 10);
    if (result.n_inconsistencies > 0) {
        (void)printf("the metadata has %" PRIu64
                     " inconsistencies: run gabion fsck --metadata\n",
                     result.n_inconsistencies);
    }
    if (result.n_missed > 0) {
        (void)printf("the backup lacks %" PRIu64 " parts of small files that "
                     "could not be read: run gabion status and gabion fsck\n",
                     result.n_missed);
    }
    return result.n_inconsistencies == 0 && result.n_missed == 0 ? EXIT_DONE
                                                                 : EXIT_PART;
}

int backup_main(int argc, char *const *argv)
{
    struct cluster_query query = { 0 };
    struct rpc_client *rpc = nullptr;
    struct cluster_map *map = nullptr;
    struct errmsg msg = { "" };
    const char *keep = KEEP_DEFAULT;
    uint32_t keep_s = 0;
    int first_seed = 3;
    int status = EXIT_FAILED;
    int rc;

    if (argc > first_seed &&
        strncmp(argv[first_seed], KEEP_OPTION, strlen(KEEP_OPTION)) == 0) {
        keep = argv[first_seed++] + strlen(KEEP_OPTION);
    }
    if (argc <= first_seed ||
        config_parse_seconds(keep, 1, HOLD_S_MAX, &keep_s) != 0) {
        return fail("backup", EXIT_USAGE, "see gabion backup --help");
    }
    log_set_level(LOG_WARN);
    query.seeds = (const char *const *)argv + first_seed;
    query.n_seeds = (size_t)(argc - first_seed);
    rc = cluster_client_new(*argv[2] != '\0' ? argv[2] : nullptr, &rpc, &msg);
    if (rc == 0) {
        query.deadline_ms = clock_mono_ms() + MAP_TIMEOUT_MS;
        rc = cluster_client_get_map(rpc, &query, &map, &msg);
    }
    if (rc == 0) {
        status = take_backup(rpc, map, argv[1], keep_s);
    } else {
        (void)fail("backup", status,
                   msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    cluster_map_unref(map);
    rpc_client_free(rpc);
    return status;
}

/* ------------------------------------------------------------------ restore */

/* clang-format off */
static const char restore_usage[] =
    "gabion restore --config FILE BACKUP [--keep TIME]\n"
"\n"
"Restore the metadata from a backup (see gabion backup) after all nodes have lost\n"
"their metadata but still have their blocks:\n"
"\n"
"  1. Stop all nodes.\n"
"  2. On each node, move the directory meta, if it exists, out of the data\n"
"     directory (`data` in storaged.conf).\n"
"  3. On any one node, as root or as the user that the node runs as, run\n"
"         gabion restore --config storaged.conf BACKUP\n"
"     This node needs disk space for all metadata, in `metadata` of storaged.conf\n"
"     if that is set. The restored files get the owner of the data directory.\n"
"  4. Start all nodes. The others copy the metadata from the restored node.\n"
"  5. Run gabion fsck to list the damaged files.\n"
"\n"
"All names and attributes return to the time of the backup. All files are intact\n"
"if the cluster still kept the backup's data: see gabion backup --help. Otherwise\n"
"some data may be gone, which gabion fsck reports. Data written after the backup\n"
"belongs to no file. Its blocks are kept for TIME, in case a newer backup is\n"
"found, and are then deleted. Deleting many blocks requires confirmation: see\n"
"--allow-deletion in gabion scrub --help.\n"
"\n"
"Options:\n"
"  --config FILE  the node's storaged.conf\n"
"  --keep TIME    how long to keep blocks that the backup does not reference, and\n"
"                 its own data as in gabion backup, such as 12h (default: " KEEP_DEFAULT ")\n"
"  --help         show this help\n"
"\n"
"Exit status: 0 success; 2 failure, for example because the node is running or\n"
"still has metadata, in which case nothing was changed; 3 usage error.\n";
/* clang-format on */

/* Fill in `restore` and `*ret_config`. Errors, described in `msg`: -EINVAL */
static int parse(int argc,
                 char *const *argv,
                 const char **ret_config,
                 struct restore *restore,
                 struct errmsg *msg)
{
    static const struct option options[] = {
        { "config", required_argument, nullptr, 'c' },
        { "keep", required_argument, nullptr, 'k' },
        { 0 },
    };
    const char *keep = KEEP_DEFAULT;
    struct command_line line;
    int key;

    command_line_init(&line, argc, argv, "", options);
    while ((key = command_line_next(&line, msg)) > 0) {
        if (key == 'c') {
            *ret_config = line.value;
        } else if (key == 'k') {
            keep = line.value;
        } else if (restore->backup == nullptr) {
            restore->backup = line.value;
        } else {
            errmsg_set(msg, "unknown argument '%s': see --help", line.value);
            return -EINVAL;
        }
    }
    if (key < 0) {
        return key;
    }
    if (*ret_config == nullptr || restore->backup == nullptr) {
        errmsg_set(msg, "--config FILE and a backup are required: see --help");
        return -EINVAL;
    }
    if (config_parse_duration(keep, &restore->keep_ms) != 0) {
        errmsg_set(msg, "--keep: '%s' is not a duration such as 12h", keep);
        return -EINVAL;
    }
    return 0;
}

static int run(const char *config, struct restore *restore)
{
    struct daemon_options options;
    struct cluster_map *map = nullptr;
    struct errmsg msg = { "" };
    struct errmsg map_source = { "" };
    int64_t taken_ns = 0;
    char taken[32];
    int rc = daemon_options_read(config, &options, &msg);

    if (rc == 0) {
        rc = cluster_map_load(options.cluster, &map, &msg);
    }
    if (rc == 0) {
        restore->map_source = &map_source;
        rc = offline_restore(&options, map, restore, &taken_ns, &msg);
        restore->map_source = nullptr;
    }
    cluster_map_unref(map);
    daemon_options_clear(&options);
    if (rc != 0) {
        return fail("restore", EXIT_FAILED,
                    msg.text[0] != '\0' ? msg.text : err_text(rc));
    }
    print_time(taken_ns, taken);
    (void)printf("clients, S3 users and revocations are from %s: repeat any "
                 "later changes of them\n",
                 map_source.text);
    (void)printf("restored the metadata as of %s: now start all nodes\n",
                 taken);
    return EXIT_DONE;
}

int restore_main(int argc, char *const *argv)
{
    struct restore restore = { .backup = nullptr };
    struct errmsg msg = { "" };
    const char *config = nullptr;

    if (command_line_has_help(argc, argv)) {
        (void)fputs(restore_usage, stdout);
        return EXIT_DONE;
    }
    log_set_level(LOG_WARN);
    return parse(argc, argv, &config, &restore, &msg) == 0
               ? run(config, &restore)
               : fail("restore", EXIT_USAGE, msg.text);
}
